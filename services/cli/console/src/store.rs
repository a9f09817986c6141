//! The flags that give access to a store of backups. No flag takes a secret, which `ps` would show.

use std::path::PathBuf;

use clap::Args;
use dbos_backup::Access;

#[derive(Args)]
pub struct StoreArgs {
    /// The key of encrypted backups, from `dbos backup key`
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// The server of an s3:// store [default: $AWS_ENDPOINT_URL]
    #[arg(long, value_name = "URL")]
    s3_endpoint: Option<String>,
    /// The region of an s3:// store [default: $AWS_REGION, or us-east-1]
    #[arg(long, value_name = "REGION")]
    s3_region: Option<String>,
    /// An AWS credentials file [default: $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY]
    #[arg(long, value_name = "FILE")]
    s3_credentials: Option<PathBuf>,
}

impl StoreArgs {
    pub fn access(&self) -> Access {
        Access {
            key_file: self.key_file.clone(),
            endpoint: self.s3_endpoint.clone(),
            region: self.s3_region.clone(),
            credentials_file: self.s3_credentials.clone(),
        }
    }
}
