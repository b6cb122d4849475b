//! JSON lines.

macro_rules! log {
    ($level:literal, $message:literal $(, $name:ident = $value:expr)*) => {{
        let time = humantime::format_rfc3339_millis(std::time::SystemTime::now()).to_string();
        let fields = [
            format!(r#""time":"{time}","level":"{}","msg":"{}""#, $level, $message),
            $(format!(r#""{}":{}"#, stringify!($name), serde_json::json!($value))),*
        ];
        let line = format!("{{{}}}\n", fields.join(","));
        eprint!("{line}");
    }};
}

pub(crate) use log;
