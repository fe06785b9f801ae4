//! Creates the data directory of a restored cluster's first node.
//!
//! **Invariants.** The cluster gets a new CA, so old and new nodes fail each other's TLS handshake.
//! Removing the old members would not be enough, because Raft accepts messages from removed nodes.
//! A failure leaves the target as it was.

use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use identity::{FEATURE_LEVEL, Identity};
use node::{ControlState, RosterEntry, control::Replacement};
use serde_json::{Value, json};
use store::{Op, PIECE_BYTES, Store};
use tokio::signal::unix::{SignalKind, signal};
use wire::{
    snapshot::{Encoder, encode_join},
    v1,
};

use super::{
    Error, Saved, Target, ids,
    progress::{Progress, say},
};
use crate::{
    cluster::{
        backup::file::{PARTIAL, parent, sync_parent},
        bootstrap::store_identity,
        control::Rules,
        keys,
        raft::offline,
    },
    config::{self, Role},
    crypto::pki::{self, Authority, KeyEncryptionKey, NodeKey},
    engine::data_dir::{self, LocalNode, NODE_FILE, io_error},
    runtime::{clock, random},
};

/// The node's address until it starts and announces the real one.
const NO_ADDRESS: &str = "unannounced";
const CONFIRM_STEP: &str = "5. stop the old nodes, and run `writ node confirm-old-stopped`; until \
    then, these make waits fail:\n";

/// Refuses a directory that has content. A new volume's `lost+found` does not count, nor does
/// the marker of a node that was waiting for its seeds.
pub(super) fn check_vacant(data_dir: &Path) -> Result<(), Error> {
    let ignored = ["lost+found", data_dir::reset::INCOMPLETE_FILE].map(Path::new);
    match entries(data_dir) {
        Ok(entries) if entries.iter().all(|name| ignored.contains(&name.as_path())) => Ok(()),
        Ok(_) => Err(Error::Occupied(data_dir.to_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound && parent(data_dir).is_dir() => {
            Ok(())
        }
        Err(error) => Err(io_error("use", data_dir)(error).into()),
    }
}

/// Returns the key that opens the key ring.
pub(super) fn check_keys<'a>(
    control: &ControlState,
    keks: &'a [KeyEncryptionKey],
) -> Result<&'a KeyEncryptionKey, Error> {
    crate::crypto::kek::in_use(keks, control).ok_or_else(|| Error::WrongKey { held: ids(keks) })
}

/// Writes the directory, and returns instructions for the operator and their values as JSON.
pub(super) async fn create(
    Saved { mut control, identity }: Saved,
    keks: &[KeyEncryptionKey],
    target: &Target,
) -> Result<(String, Value), Error> {
    let Target { data_dir, kek_file, region, old_nodes_stopped, keep_sessions, archive: _ } =
        target;
    let kek = check_keys(&control, keks)?;
    if control.rotation().kek.next.is_some() {
        say(&format!(
            "warning: the restore cancels an unfinished KEK rotation: keep the key {}",
            kek.id()
        ));
    }
    // Any source may lack a revocation of sessions.
    let sessions_ended = !keep_sessions && keys::end_sessions(&mut control, kek);
    let sessions =
        if sessions_ended { "the restore ends all sessions" } else { "sessions stay valid" };
    let (local, mut control) = enroll(control, &identity, kek, region)?;
    if *old_nodes_stopped {
        control.confirm_old_stopped();
    }
    let (last_step, unconfirmed) = describe_unconfirmed(&control);
    // The rest is short. Finishing it despite a signal leaves no temporary directory behind.
    for kind in [SignalKind::interrupt(), SignalKind::terminate()] {
        drop(signal(kind).map_err(Error::Signal)?);
    }
    check_vacant(data_dir)?;
    // An existing directory may be a mount point, which a rename cannot replace.
    let exists = data_dir.exists();
    let mut builder = tempfile::Builder::new();
    builder.prefix("writ-restore-").suffix(PARTIAL).permissions(Permissions::from_mode(0o700));
    let staging = builder.tempdir_in(if exists { data_dir } else { parent(data_dir) });
    let staging = staging.map_err(io_error("create", data_dir))?;
    let store = Store::create(&data_dir::store_dir(staging.path()), store_identity(&local))?;
    write_state(&store, &identity)?;
    let created = offline::create(store.handle(), local.node, &Rules(control)).await;
    created.map_err(io_error("write Raft's state in", data_dir))?;
    store.close()?;
    local.save(staging.path())?;
    let published = if exists {
        move_entries(staging.path(), data_dir)
    } else {
        fs::rename(staging.path(), data_dir).and_then(|()| sync_parent(data_dir))
    };
    published.map_err(io_error("create", data_dir))?;
    let (node, ca) = (local.node, data_dir.join("ca.pem"));
    let (data_dir, kek_file, ca) = (data_dir.display(), kek_file.display(), ca.display());
    let text = format!(
        "{sessions}\nprepared node {node}; next steps:\n\
         1. keep clients away from the old nodes\n\
         2. run `writ server --data-dir {data_dir} --kek-file {kek_file} --region {region}`\n\
         3. give gRPC clients and context files the new CA certificate, `{ca}`\n\
         4. join more nodes, with empty data directories\n{last_step}"
    );
    let json = json!({
        "node": node, "region": region, "data_dir": data_dir.to_string(), "ca_file": ca.to_string(),
        "may_still_serve": unconfirmed, "sessions_ended": sessions_ended,
    });
    Ok((text, json))
}

fn describe_unconfirmed(control: &ControlState) -> (String, Value) {
    let mut text = String::new();
    let mut nodes = Vec::new();
    for RosterEntry { node, grpc_address, .. } in control.may_still_serve() {
        text += &format!("   node {node} at {}\n", grpc_address.escape_debug());
        nodes.push(json!({ "node": node.0, "grpc_address": grpc_address }));
    }
    if !nodes.is_empty() {
        text.insert_str(0, CONFIRM_STEP);
    }
    (text, nodes.into())
}

/// Creates the new CA and the node's certificate, and makes the node the only member.
fn enroll(
    control: ControlState,
    identity: &Identity,
    kek: &KeyEncryptionKey,
    region: &str,
) -> Result<(LocalNode, ControlState), Error> {
    let (data, now) = (identity.state().summary(), clock::wall());
    let (node, cluster_id) = (control.restored_node(&data)?.0, control.cluster_id().to_owned());
    let (authority, key) = (Authority::create(&cluster_id, now)?, NodeKey::create()?);
    let lifetime_s = config::Cluster::default().certificate_lifetime_s;
    let terms = pki::Terms { role: node::Role::Writer, lifetime_s, replica_names: &[] };
    let certificate = authority.issue(&key.request()?, node, &cluster_id, now, terms)?;
    let replacement = Replacement {
        ca_certificate: authority.certificate().to_vec(),
        ca_key: kek.seal_authority(&cluster_id, &authority),
        token_mac_key: random::bytes(),
        first_node: v1::RosterEntry {
            role: v1::Role::Writer.into(),
            region: region.to_owned(),
            grpc_address: NO_ADDRESS.to_owned(),
            certificate: pki::fingerprint(&certificate)?.as_str().to_owned(),
            feature_level: FEATURE_LEVEL,
            ..v1::RosterEntry::default()
        },
    };
    let control = control.restored(&data, replacement)?;
    let local = LocalNode {
        cluster_id,
        node,
        role: Role::Writer,
        region: region.to_owned(),
        feature_level: FEATURE_LEVEL,
        is_newcomer: false,
        leaving: None,
        identity: key.identity(&certificate, authority.certificate()),
        ca_pem: pki::to_pem(authority.certificate()),
        first_roster: control.present().map(RosterEntry::to_message).collect(),
    };
    Ok((local, control))
}

/// Leaves the store as if the node had joined a peer's snapshot and then taken its own.
fn write_state(store: &Store, identity: &Identity) -> Result<(), store::Error> {
    const LSN: u64 = 1;
    // The record names no file. If the snapshot is lost, the node fails instead of starting empty.
    store.submit_and_wait(Op::Append(vec![(LSN, encode_join(&[0; 32]))]))?;
    let mut snapshot = store.begin_snapshot(LSN)?;
    let mut progress = Progress::start("writing the data directory");
    let mut flush = |bytes: &mut Vec<u8>| {
        progress.add(bytes.len());
        snapshot.write(bytes.drain(..).as_slice())
    };
    let mut bytes = Vec::new();
    let mut encoder = Encoder::new(&identity.state().summary(), &mut bytes);
    for (key, siblings) in identity.state().range(&[]) {
        encoder.slot(&key, siblings, &mut bytes);
        if bytes.len() >= PIECE_BYTES {
            flush(&mut bytes)?;
        }
    }
    for piece in identity.keep().pieces() {
        encoder.doubts(&piece, &mut bytes);
        flush(&mut bytes)?;
    }
    encoder.finish(&mut bytes);
    flush(&mut bytes)?;
    store.commit_snapshot(snapshot).map(drop)
}

/// Moves a node's files into an empty directory, or moves them back if that fails.
///
/// The store goes first: that rename fails if another process has taken the directory. `node.toml`
/// goes last, because a node refuses a store without it.
fn move_entries(from: &Path, to: &Path) -> io::Result<()> {
    let mut names = entries(from)?;
    names.sort_by_key(|name| (!from.join(name).is_dir(), name.as_os_str() == NODE_FILE));
    let mut moved = Vec::new();
    let result = names.iter().try_for_each(|name| {
        fs::rename(from.join(name), to.join(name))?;
        moved.push(name);
        sync_parent(&to.join(name))
    });
    if result.is_err() {
        moved.iter().rev().try_for_each(|name| fs::rename(to.join(name), from.join(name)))?;
    }
    result
}

fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name().into())).collect()
}
