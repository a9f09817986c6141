//! A bucket as a store. Its lock is a lease, because S3 cannot tell that a client has died.
//!
//! A writer adds a file to `leases`, and then lists that folder. Of two writers, at least one sees
//! the other and gives up. The ages of leases come from the server's clock alone.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use dbos_operation::{Failure, Result, TRY_AGAIN};

use super::Objects;

use super::s3::Bucket;

pub const FOLDER: &str = "leases";
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
/// The holder starts or continues no change later than this after a renewal.
const VALIDITY: Duration = Duration::from_secs(60);
/// Others ignore a lease of this age. By then the holder's last request has taken effect.
const EXPIRY_S: i64 = 120;

pub struct LeasedBucket {
    bucket: Arc<Bucket>,
    /// Dropping the sender makes the thread remove the lease.
    held: Option<(Arc<Lease>, mpsc::Sender<()>, JoinHandle<()>)>,
}

struct Lease {
    name: String,
    /// The start of the last renewal. The monotonic clock alone would miss a suspended machine.
    renewed: Mutex<(Instant, SystemTime)>,
}

impl Lease {
    fn check(&self) -> Result<()> {
        let (monotonic, wall) = *self.renewed.lock().unwrap_or_else(PoisonError::into_inner);
        if monotonic.elapsed().max(wall.elapsed().unwrap_or_default()) < VALIDITY {
            return Ok(());
        }
        let failure = Failure::with_code(
            TRY_AGAIN,
            "the lock of the store could not be renewed in time",
        );
        Err(failure.hint("run the same command again"))
    }

    /// A lease that has run out stays lost.
    fn renew(&self, bucket: &Bucket) -> Result<()> {
        let started = (Instant::now(), SystemTime::now());
        bucket.put(&self.name, &[], &|| self.check())?;
        self.check()?;
        *self.renewed.lock().unwrap_or_else(PoisonError::into_inner) = started;
        Ok(())
    }

    /// Failures need no handling: the lease then runs out.
    fn hold(&self, bucket: &Bucket, released: &mpsc::Receiver<()>) {
        while released.recv_timeout(RENEWAL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let _ = self.renew(bucket);
        }
        let _ = bucket.delete(&self.name, &|| self.check());
    }
}

impl LeasedBucket {
    pub fn new(bucket: Bucket) -> Self {
        Self {
            bucket: Arc::new(bucket),
            held: None,
        }
    }

    fn check(&self) -> Result<()> {
        self.held
            .as_ref()
            .map_or(Ok(()), |(lease, ..)| lease.check())
    }
}

impl Objects for LeasedBucket {
    fn get(&self, name: &str, bytes_max: u64) -> Result<Option<Vec<u8>>> {
        self.bucket.get(name, bytes_max)
    }

    fn put(&self, name: &str, data: &[u8]) -> Result<()> {
        self.bucket.put(name, data, &|| self.check())
    }

    fn delete(&self, name: &str) -> Result<()> {
        self.bucket.delete(name, &|| self.check())
    }

    fn list(&self, folder: &str) -> Result<Vec<String>> {
        Ok(self
            .bucket
            .list(folder)?
            .into_iter()
            .map(|entry| entry.name)
            .collect())
    }

    /// An acknowledged change is durable. It counts only if the lock has lasted.
    fn sync(&self) -> Result<()> {
        self.check()
    }

    fn sync_file(&self, _name: &str) -> Result<()> {
        self.check()
    }

    fn try_lock(&mut self, id: &str) -> Result<bool> {
        let lease = Arc::new(Lease {
            name: format!("{FOLDER}/{id}"),
            renewed: Mutex::new((Instant::now(), SystemTime::now())),
        });
        lease.renew(&self.bucket)?;
        let (release, released) = mpsc::channel();
        let (own, bucket) = (lease.clone(), self.bucket.clone());
        let thread = std::thread::Builder::new().spawn(move || own.hold(&bucket, &released))?;
        self.held = Some((lease, release, thread));

        let leases = self.bucket.list(FOLDER)?;
        let now_s = leases
            .iter()
            .find(|entry| entry.name == id)
            .and_then(|own| own.modified_s);
        let now_s = now_s.ok_or_else(|| {
            Failure::new("the bucket does not list a new object at once, so it cannot be locked")
        })?;
        for other in leases.iter().filter(|entry| entry.name != id) {
            if other
                .modified_s
                .is_none_or(|then_s| now_s - then_s < EXPIRY_S)
            {
                return Ok(false);
            }
            self.delete(&format!("{FOLDER}/{}", other.name))?;
        }
        Ok(true)
    }
}

impl Drop for LeasedBucket {
    fn drop(&mut self) {
        if let Some((_, release, thread)) = self.held.take() {
            drop(release);
            let _ = thread.join();
        }
    }
}
