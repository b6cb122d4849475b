//! Generates the gRPC service of `queue`. Its messages are strings, so it needs no `protoc`.

use tonic_build::manual::{Builder, Method, Service};

fn main() {
    let method = Method::builder()
        .name("run")
        .route_name("Run")
        .codec_path("tonic_prost::ProstCodec");
    let method = method
        .input_type("::std::string::String")
        .output_type("::std::string::String")
        .build();
    Builder::new().compile(&[Service::builder()
        .name("Queue")
        .package("queue")
        .method(method)
        .build()]);
    println!("cargo::rerun-if-changed=build.rs");
}
