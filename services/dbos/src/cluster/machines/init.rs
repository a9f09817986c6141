//! `cluster init` and `cluster token`.

use std::time::Duration;

use humantime::format_rfc3339_seconds;
use serde_json::json;

use super::args::{InitArgs, TokenArgs};
use super::invitation;
use crate::cluster::args::UpArgs;
use crate::cluster::home::{ClusterSpec, check_name};
use crate::cluster::lock::Lock;
use crate::cluster::up;
use crate::db;
use crate::exit::{Failure, Result};

/// Repeating it starts the node if that is stopped, and prints a new token.
pub async fn init(args: InitArgs) -> Result<()> {
    let name = args.token.name.name.clone();
    check_name(&name)?;
    if let Some(replicas) = args.replicas.filter(|n| ![1, 3, 5].contains(n)) {
        return Err(Failure::usage(format!(
            "--replicas {replicas}: use 1, 3 or 5"
        )));
    }
    let up = UpArgs {
        name,
        nodes: Some(1),
        partitions: args.partitions,
        replicas: args.replicas,
        durability: args.durability,
        data: args.data,
        port: args.listen.port,
        secure: true,
        machine: Some(args.listen.machine()?),
        ..UpArgs::default()
    };
    let _lock = Lock::take(&up.name).await?;
    ClusterSpec::remove_unfinished(&up.name, up::data_directory(&up)?)?;
    let spec = up::up_locked(&up).await?.spec;
    if !args.token.json {
        let node = spec.first_node();
        println!(
            "node {node} of cluster {} listens on {}",
            spec.name,
            spec.sql_address(node)
        );
        if spec.replicas > 1 {
            let replicas = spec.replicas;
            println!("the data has {replicas} replicas once the cluster has {replicas} machines");
        }
    }
    invite(&spec, args.token.valid, args.token.json).await
}

pub async fn token(args: TokenArgs, revoke: bool) -> Result<()> {
    let spec = ClusterSpec::existing(&args.name.name)?;
    if spec.machine.is_none() {
        let message = format!("cluster {:?} is local to this machine", spec.name);
        return Err(Failure::new(message)
            .hint("`dbos cluster init --listen ADDRESS` creates one that others can join"));
    }
    if !revoke {
        return invite(&spec, args.valid, args.json).await;
    }
    let client = db::connect_to(&spec.target()).await?;
    invitation::withdraw(&client, false).await?;
    let revoked = invitation::withdraw(&client, true).await?;
    match args.json {
        true => println!("{}", json!({"revoked": revoked})),
        false => println!("{revoked} tokens revoked"),
    }
    Ok(())
}

/// Prints a new token, and how to use it.
pub async fn invite(spec: &ClusterSpec, lifetime: Duration, json: bool) -> Result<()> {
    let token = invitation::create(spec, lifetime).await?;
    let expires = format_rfc3339_seconds(token.expires()).to_string();
    let (node, token) = (spec.first_node(), token.encode());
    let address = spec.host_and_port(node);
    if json {
        let report = json!({
            "name": spec.name,
            "node": node,
            "address": address,
            "token": token,
            "expires": expires,
        });
        println!("{report}");
        return Ok(());
    }
    let address = shlex::try_quote(&address).map_err(Failure::new)?;
    println!(
        "On each new machine, run:\n  dbos cluster join {address}{}",
        spec.name_flag()
    );
    println!("and paste this token. It grants full control of the cluster until {expires}.");
    println!("{token}");
    Ok(())
}
