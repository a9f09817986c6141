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

    /// The flags as they were given, for a command that is suggested to the user.
    pub fn arguments(&self) -> Vec<String> {
        let text = |path: &PathBuf| path.to_string_lossy().into_owned();
        let flags = [
            ("--key-file", self.key_file.as_ref().map(text)),
            ("--s3-endpoint", self.s3_endpoint.clone()),
            ("--s3-region", self.s3_region.clone()),
            ("--s3-credentials", self.s3_credentials.as_ref().map(text)),
        ];
        let given = flags
            .into_iter()
            .filter_map(|(flag, value)| Some([flag.to_owned(), value?]));
        given.flatten().collect()
    }
}
