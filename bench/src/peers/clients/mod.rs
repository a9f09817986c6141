//! The peers that need a client library: gRPC, Redis, NATS and etcd.
//!
//! This module exists only with the feature `peer-clients`. The quick build leaves it out, because
//! a first run does not use these libraries and they take long to compile.

mod etcd;
mod jetstream;
mod nats;
mod redis;
mod rpc;

use std::path::PathBuf;

use dbos_client::Transport;

use crate::load::Load;
use crate::messages;
use crate::run::{Kind, Options, Prepared};
use crate::target::local_transport;
use etcd::Etcd;
use nats::{Nats, NatsOffice};
use redis::{Redis, RedisOffice};
use rpc::Calls;

/// Members of the cluster that `etcd` means.
const ETCD_MEMBERS: usize = 3;

/// A peer that is up. Private servers stop on drop.
#[derive(Debug)]
pub(crate) enum ClientPeer {
    Grpc(Transport, Calls),
    Redis(Redis),
    Nats(Nats),
    JetStream { nats: Nats, syncs: bool },
    Etcd(Etcd),
}

impl ClientPeer {
    /// Starts a peer by its name. Returns `None` if it is not one of these.
    pub fn start(name: &str) -> anyhow::Result<Option<Self>> {
        Ok(Some(match name {
            "grpc" => Self::Grpc(local_transport()?, Calls::Unary),
            "grpc-stream" => Self::Grpc(local_transport()?, Calls::Stream),
            "grpc-stream-unbatched" => Self::Grpc(local_transport()?, Calls::UnbatchedStream),
            "redis" => Self::Redis(Redis::start()?),
            "nats" => Self::Nats(Nats::start()?),
            "jetstream" | "jetstream-nosync" => {
                let syncs = name == "jetstream";
                let nats = Nats::jetstream(syncs)?;
                Self::JetStream { nats, syncs }
            }
            "etcd" => Self::Etcd(Etcd::start(ETCD_MEMBERS)?),
            "etcd-one" => Self::Etcd(Etcd::start(1)?),
            _ => return Ok(None),
        }))
    }

    /// Sets a benchmark up. Returns `None` if this peer does not do it.
    pub async fn prepare(
        &self,
        options: &Options,
        load: &Load,
    ) -> anyhow::Result<Option<Prepared>> {
        let pairs = load.in_flight;
        let prepared = match (&options.kind, self) {
            (Kind::Sched(_), Self::Etcd(etcd)) => etcd::prepare(etcd, options.connections).await,
            (Kind::Ipc(spec), Self::Grpc(transport, calls)) => {
                rpc::prepare(*transport, *calls, spec.with_pairs(pairs)).await
            }
            (Kind::Ipc(spec), Self::Redis(redis)) => {
                let office = RedisOffice::new(redis);
                messages::prepare_mailboxes(office, spec.with_pairs(pairs)).await
            }
            (Kind::Ipc(spec), Self::Nats(nats)) => {
                let office = NatsOffice::new(nats);
                messages::prepare_mailboxes(office, spec.with_pairs(pairs)).await
            }
            (Kind::Queue(spec), Self::JetStream { nats, .. }) => {
                jetstream::prepare(&nats.url, *spec, load.in_flight).await
            }
            _ => return Ok(None),
        };
        prepared.map(Some)
    }

    pub fn version(&self) -> String {
        match self {
            Self::Grpc(..) => "gRPC, tonic 0.14, loopback".into(),
            Self::Redis(redis) => redis.version.clone(),
            Self::Nats(nats) | Self::JetStream { nats, .. } => nats.version.clone(),
            Self::Etcd(etcd) => etcd.version.clone(),
        }
    }

    pub fn transport(&self) -> Transport {
        match self {
            Self::Grpc(transport, _) => *transport,
            _ => Transport::Tcp,
        }
    }

    /// Nodes and durability.
    pub fn shape(&self) -> (Option<u32>, Option<&'static str>) {
        match self {
            Self::Grpc(..) => (None, None),
            Self::Redis(_) | Self::Nats(_) => (Some(1), Some("none")),
            Self::JetStream { syncs, .. } => (Some(1), Some(if *syncs { "fsync" } else { "none" })),
            Self::Etcd(etcd) => (u32::try_from(etcd.servers.len()).ok(), Some("fsync")),
        }
    }

    /// Where its server stores data.
    pub fn folder(&self) -> Option<PathBuf> {
        let server = match self {
            Self::Grpc(..) => return None,
            Self::Redis(redis) => &redis.server,
            Self::Nats(nats) | Self::JetStream { nats, .. } => &nats.server,
            Self::Etcd(etcd) => etcd.servers.first()?,
        };
        Some(server.folder().to_path_buf())
    }
}
