//! Resolves an earlier moment, and keeps it readable for as long as a volume uses it.

use std::time::Duration;

use dbos_client::{Client, Result, field, first_field, first_row};
use tokio::sync::oneshot;

const HOLD: &str = "SNAPSHOT HOLD $1, $2";
const RELEASE: &str = "SNAPSHOT RELEASE $1";
/// A hold lasts two minutes. The first renewal also repeats a hold that has failed.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(20);

/// The moment is released when this is dropped, or two minutes after the process has ended.
#[derive(Debug)]
pub(super) struct Hold {
    pub stamp: i64,
    /// False if the cluster has refused the first request.
    pub is_held: bool,
    id: i64,
    _stop: oneshot::Sender<()>,
}

impl Hold {
    /// `time` is as for [`super::Volume::as_of`].
    pub async fn take(client: &Client, time: &str) -> Result<Self> {
        let id = uuid::Uuid::new_v4().as_u64_pair().0.cast_signed();
        let hold = async |time: &str| -> Result<(i64, bool)> {
            let rows = client.read_all(HOLD, &[&time, &id]).await?;
            Ok((first_field(&rows)?, field(first_row(&rows)?, 1)?))
        };
        let (stamp, is_held) = match stamp_of(client, time).await {
            // The first read reports a bad time.
            Ok(stamp) => hold(&stamp.to_string()).await.unwrap_or((stamp, false)),
            Err(error) if error.sqlstate() == Some(sqlstate::INVALID_DATETIME_FORMAT) => {
                hold(time).await?
            }
            Err(error) => return Err(error),
        };
        let ((stop, mut stopped), client) = (oneshot::channel(), client.clone());
        tokio::spawn(async move {
            let time = stamp.to_string();
            while (tokio::time::timeout(RENEWAL_INTERVAL, &mut stopped).await).is_err() {
                // A read of a moment that was lost fails by itself.
                let _ = client.read_all(HOLD, &[&time, &id]).await;
            }
            let _ = client.read_all(RELEASE, &[&id]).await;
        });
        Ok(Self {
            stamp,
            is_held,
            id,
            _stop: stop,
        })
    }

    pub async fn release(&self, client: &Client) {
        // After an error, the hold ends by itself.
        let _ = client.read_all(RELEASE, &[&self.id]).await;
    }
}

/// A time without an offset is in the session's zone.
async fn stamp_of(client: &Client, time: &str) -> Result<i64> {
    if let Ok(stamp @ 0..) = time.parse() {
        return Ok(stamp);
    }
    let moment = match time.starts_with('-') {
        true => "now() + $1::text::interval",
        false => "$1::text::timestamptz",
    };
    let sql = format!("SELECT (extract(epoch FROM {moment}) * 1000000)::int8");
    first_field(&client.read_all(&sql, &[&time]).await?)
}
