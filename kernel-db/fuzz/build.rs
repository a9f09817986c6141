//! Compiles the node's `peer.proto`, as the node's own build script does.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let file = "../node/proto/peer.proto";
    println!("cargo:rerun-if-changed={file}");
    prost_build::Config::new()
        .bytes(["."])
        .compile_fds(protox::compile([file], ["../node/proto"])?)?;
    Ok(())
}
