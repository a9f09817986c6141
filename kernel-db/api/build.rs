//! Compiles `proto/peer.proto` with protox, so that no `protoc` is needed on the machine.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let file = "proto/peer.proto";
    println!("cargo:rerun-if-changed={file}");
    prost_build::Config::new()
        .bytes(["."])
        .compile_fds(protox::compile([file], ["proto"])?)?;
    Ok(())
}
