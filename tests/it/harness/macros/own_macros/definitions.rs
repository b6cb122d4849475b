//! A macro that the file of the test neither defines nor imports by name.

macro_rules! println {
    ($text:literal) => {
        $text.len()
    };
}
