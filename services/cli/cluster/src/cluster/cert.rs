//! `dbos cluster cert`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use dbos_cluster::security::{Issued, RELOAD, issue, rotate};
use dbos_operation::Result;
use dbos_text::escape;
use dbos_text::times::lifetime;
use humantime::format_rfc3339_seconds;
use serde_json::json;

use super::args::Name;

/// Ten years of 365.25 days, which is what `10y` stands for.
const LIFETIME_MAX: Duration = Duration::from_secs(315_576_000);

#[derive(Subcommand)]
pub enum CertCommand {
    /// Write a certificate that logs in as a role, and print a URL that uses it
    Issue {
        /// A role that exists and may log in
        role: String,
        /// The directory for ROLE.pem and ca.crt; it is created if needed [default: ./dbos-ROLE]
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
        /// How long the certificate is valid, up to 10 years
        #[arg(long, value_name = "DURATION", default_value = "90d",
              value_parser = |text: &str| lifetime(text, LIFETIME_MAX))]
        valid: Duration,
        /// Print one line of JSON: role, url, certificate, authority and expires
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        name: Name,
    },
    /// Give this machine's nodes, workers and administrator new keys, without a restart
    Rotate {
        /// Replace the authority too. This revokes every certificate that it has issued
        #[arg(long)]
        authority: bool,
        /// Print one line of JSON: expires and authority_replaced
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        name: Name,
    },
}

pub async fn run(command: CertCommand) -> Result<()> {
    match command {
        CertCommand::Issue {
            role,
            out,
            valid,
            json,
            name,
        } => {
            let spec = name.cluster()?;
            let default = || format!("dbos-{}", dbos_client::url_encode(&role)).into();
            let out = out.unwrap_or_else(default);
            print_issued(issue(&spec, role, &out, valid).await?, json);
        }
        CertCommand::Rotate {
            authority,
            json,
            name,
        } => {
            let expires = rotate(&name.chosen()?, authority).await?;
            let expires = expires.map(|end| format_rfc3339_seconds(end).to_string());
            print_rotated(expires, authority, json);
        }
    }
    Ok(())
}

fn print_issued(issued: Issued, json: bool) {
    let (credentials, url) = (issued.credentials, issued.url);
    let expires = format_rfc3339_seconds(issued.expires).to_string();
    if json {
        let report = json!({
            "role": credentials.role,
            "url": url,
            "certificate": credentials.identity.to_string_lossy(),
            "authority": credentials.roots.to_string_lossy(),
            "expires": expires,
        });
        println!("{report}");
    } else {
        println!("wrote {}", escape::path(&credentials.identity));
        println!("it is valid until {expires}, and logs in with this URL:\n{url}");
    }
}

fn print_rotated(expires: Option<String>, with_authority: bool, json: bool) {
    if json {
        let report = json!({"expires": expires, "authority_replaced": with_authority});
        return println!("{report}");
    }
    let expires = expires.unwrap_or_default();
    println!("the new certificates are valid until {expires}; nodes load them within {RELOAD:?}");
    if with_authority {
        println!(
            "all earlier certificates are revoked: issue new ones, and hand out the new ca.crt"
        );
    }
}
