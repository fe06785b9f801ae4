//! Generates the services of `/proto` around wire's messages, without an installed protoc.

use std::{env, error::Error, fs, path::PathBuf};

use protox::prost::Message as _;

fn main() -> Result<(), Box<dyn Error>> {
    let root = "../../proto";
    println!("cargo:rerun-if-changed={root}");
    let files = [
        "replication",
        "control",
        "keys",
        "certificates",
        "api",
        "audit",
        "compliance",
        "conflicts",
        "transfer",
        "access",
        "instances",
        "backup",
        "api_keys",
        "console",
        "offboarding",
        "membership",
        "plan",
        "catalog",
        "changes",
        "grants",
    ]
    .map(|name| format!("{root}/writ/v1/{name}.proto"));
    let descriptors = protox::compile(files, [root])?;
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("descriptors.bin"), descriptors.encode_to_vec())?;
    tonic_prost_build::configure()
        .codec_path("crate::codec::Codec")
        .extern_path(".writ.v1", "::wire::v1")
        .compile_fds(descriptors)?;
    Ok(())
}
