//! Compiles the messages of `/proto`, without an installed protoc.

use std::{error::Error, fs};

fn main() -> Result<(), Box<dyn Error>> {
    let root = "../../proto";
    println!("cargo:rerun-if-changed={root}/writ");
    let files = fs::read_dir(format!("{root}/writ/v1"))?.map(|entry| Ok(entry?.path()));
    let mut files = files.collect::<std::io::Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|extension| extension == "proto"));
    files.sort();
    let descriptors = protox::compile(files, [root])?;
    let mut config = prost_build::Config::new();
    // Fields that hold secrets must not show in Debug output.
    config.skip_debug([
        ".writ.v1.ConsoleRequest",
        ".writ.v1.ConsoleResponse",
        ".writ.v1.CreateRootLinkReply",
        ".writ.v1.CreateSignInLinkReply",
        ".writ.v1.OidcFlow",
        ".writ.v1.CreateAccountReply",
        ".writ.v1.CreateApiKeyReply",
        ".writ.v1.CreateJoinTokenReply",
        ".writ.v1.DayKeys",
        ".writ.v1.DeriveSigningKeyReply",
        ".writ.v1.DeriveSigningKeyRequest",
        ".writ.v1.ForwardStsRequest",
        ".writ.v1.JoinRequest",
        ".writ.v1.KeyRing",
        ".writ.v1.RegisterInstanceReply",
        ".writ.v1.SessionClaims",
        ".writ.v1.SignedHttpRequest",
    ]);
    config.btree_map([
        ".writ.v1.Heartbeat",
        ".writ.v1.PlanRelation",
        ".writ.v1.PlanRequest",
        ".writ.v1.SignedPositions",
        ".writ.v1.Subscribe",
    ]);
    config.type_attribute(".writ.v1.ImportResult", "#[derive(Eq)]");
    config.compile_fds(descriptors)?;
    Ok(())
}
