//! `dbos cluster init`, `join` and `token`.

use std::io::{BufRead, IsTerminal, Read};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use cli_console::exit::tell;
use cli_console::output;
use dbos_cluster::machines::{self, Address, Invite, JoinOptions, TOKEN_VARIABLE, Token};
use dbos_cluster::up::UpOptions;
use dbos_cluster::{ClusterSpec, check_name};
use dbos_operation::{Failure, Result};
use dbos_text::times::lifetime;
use humantime::format_rfc3339_seconds;
use serde_json::json;

use super::args::{Durability, Name};

const TOKEN_BYTES_MAX: u64 = 4_096;
/// The default of `--valid`.
pub const TOKEN_LIFETIME: Duration = Duration::from_secs(30 * 60);

#[derive(Args)]
pub struct InitArgs {
    /// This machine's host name or IP address, with or without a port [default port: 5440]
    ///
    /// The node listens there for clients, and 100 ports higher for other nodes. Write an IPv6
    /// address with a port in square brackets.
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Address,
    /// The rack or data centre of this machine; replicas spread over zones
    #[arg(long)]
    pub zone: Option<String>,
    /// Number of partitions [default: 4]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub partitions: Option<u32>,
    /// Replicas of each partition once that many machines have joined: 1, 3 or 5 [default: 3]
    #[arg(long)]
    pub replicas: Option<u32>,
    /// When a commit is acknowledged [default: fsync]
    #[arg(long, value_enum)]
    pub durability: Option<Durability>,
    /// Directory for data and logs [default: $XDG_DATA_HOME/dbos/NAME]
    #[arg(long)]
    pub data: Option<PathBuf>,
    #[command(flatten)]
    pub token: TokenArgs,
}

#[derive(Args)]
pub struct TokenArgs {
    /// How long the token is valid, up to 24 hours
    #[arg(long, value_name = "DURATION", default_value = "30m",
          value_parser = |text: &str| lifetime(text, Duration::from_secs(86_400)))]
    pub valid: Duration,
    /// Print one line of JSON: name, node, address, token and expires
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub name: Name,
}

#[derive(Args)]
pub struct JoinArgs {
    /// The address of any machine of the cluster [default port: 5440]
    pub address: Address,
    /// The join token [default: one line of standard input]
    ///
    /// Other users of this machine can read a command's arguments, so prefer standard input or the
    /// variable.
    #[arg(long, env = TOKEN_VARIABLE, hide_env_values = true)]
    pub token: Option<String>,
    /// This machine's address, as for `init` [default: the one that it uses to reach ADDRESS]
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Option<Address>,
    /// The rack or data centre of this machine; replicas spread over zones
    #[arg(long)]
    pub zone: Option<String>,
    /// Directory for data and logs [default: $XDG_DATA_HOME/dbos/NAME]
    #[arg(long)]
    pub data: Option<PathBuf>,
    /// Print one line of JSON: name, node, address, url and nodes
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub name: Name,
}

pub async fn init(args: InitArgs) -> Result<()> {
    let options = UpOptions {
        name: args.token.name.chosen()?,
        partitions: args.partitions,
        replicas: args.replicas,
        zones: args.zone.into_iter().collect(),
        durability: args.durability.map(Into::into),
        data: args.data,
        ..UpOptions::default()
    };
    let spec = machines::init(&args.listen, options).await?;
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
    let spec = args.name.cluster()?;
    if !revoke {
        return invite(&spec, args.valid, args.json).await;
    }
    let revoked = machines::revoke_tokens(&spec).await?;
    let text = format!("{revoked} tokens revoked");
    output::report(args.json, json!({"revoked": revoked}), text);
    Ok(())
}

/// Prints a new token, and how to use it.
pub async fn invite(spec: &ClusterSpec, lifetime: Duration, json: bool) -> Result<()> {
    let Invite {
        token,
        expires,
        address,
    } = machines::invite(spec, lifetime).await?;
    let expires = format_rfc3339_seconds(expires).to_string();
    if json {
        let node = spec.first_node();
        let report = json!({
            "name": spec.name, "node": node, "address": address, "token": token, "expires": expires,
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

pub async fn join(args: JoinArgs) -> Result<()> {
    // A wrong name fails before the user pastes a token.
    let name = args.name.chosen()?;
    check_name(&name)?;
    let token = read_token(args.token.as_deref())?;
    let options = JoinOptions {
        name,
        address: args.address,
        listen: args.listen,
        zone: args.zone,
        data: args.data,
    };
    let spec = machines::join(&options, &token).await?;
    let (node, nodes) = (spec.first_node(), spec.others().len() + 1);
    let address = spec.host_and_port(node);
    if args.json {
        let (name, url) = (&spec.name, spec.url(node));
        let report =
            json!({"name": name, "node": node, "address": address, "url": url, "nodes": nodes});
        println!("{report}");
        return Ok(());
    }
    println!("this machine is node {node} at {address}; the cluster has {nodes} nodes");
    let flag = spec.name_flag();
    println!("`dbos up{flag}` installs the services and starts this machine's worker");
    Ok(())
}

fn read_token(given: Option<&str>) -> Result<Token> {
    if let Some(text) = given.filter(|text| *text != "-") {
        return Token::decode(text);
    }
    let is_typed = std::io::stdin().is_terminal();
    if is_typed {
        tell("paste the join token:");
    }
    let mut token = Err(Failure::usage(
        "no join token: pass it on standard input, in DBOS_JOIN_TOKEN, or with --token",
    ));
    // In the output of `dbos cluster token`, instructions precede the token.
    for line in std::io::stdin().lock().take(TOKEN_BYTES_MAX).split(b'\n') {
        let line = line?;
        let line = String::from_utf8_lossy(&line);
        token = Token::decode(&line);
        if is_typed || Token::has_prefix(&line) {
            break;
        }
    }
    token
}

pub async fn remove(spec: &ClusterSpec, node: u16) -> Result<()> {
    machines::remove(spec, node).await?;
    if node == spec.first_node() {
        println!("node {node} is removed, and this machine's data and keys are deleted");
    } else {
        println!("node {node} is removed");
        println!("its machine still has the cluster's keys: run `dbos cluster destroy` there");
    }
    Ok(())
}
