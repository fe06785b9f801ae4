//! Generates the services of `/proto` around wire's messages, without an installed protoc.

use std::{env, error::Error, fs, path::PathBuf};

use protox::prost::Message as _;
use syn::{Item, TraitItem, parse_quote};

fn main() -> Result<(), Box<dyn Error>> {
    let root = "../../proto";
    println!("cargo:rerun-if-changed={root}/writ");
    let files = fs::read_dir(format!("{root}/writ/v1"))?.map(|entry| Ok(entry?.path()));
    let mut files = files.collect::<std::io::Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|extension| extension == "proto"));
    files.sort();
    let descriptors = protox::compile(files, [root])?;
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("descriptors.bin"), descriptors.encode_to_vec())?;
    tonic_prost_build::configure()
        .codec_path("crate::codec::Codec")
        .extern_path(".writ.v1", "::wire::v1")
        .compile_fds(descriptors)?;
    let generated = out.join("writ.v1.rs");
    let mut file = syn::parse_file(&fs::read_to_string(&generated)?)?;
    add_default_methods(&mut file.items);
    Ok(fs::write(generated, prettyplease::unparse(&file))?)
}

/// Gives each method of a service's trait a body, because a node serves most unary methods from its
/// table of operations. tonic's own option for this would remove the traits' associated types.
fn add_default_methods(items: &mut [Item]) {
    for item in items {
        if let Item::Mod(syn::ItemMod { content: Some((_, inner)), .. }) = item {
            add_default_methods(inner);
        } else if let Item::Trait(service) = item {
            for member in &mut service.items {
                let TraitItem::Fn(method) = member else { continue };
                method.default = Some(parse_quote!({
                    Err(tonic::Status::unimplemented("this server does not have the method"))
                }));
            }
        }
    }
}
