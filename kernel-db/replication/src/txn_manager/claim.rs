//! Marks work that one gateway is doing, so that no other takes it for abandoned.
//!
//! A claim is a lock in the system group, so it ends when its gateway dies. A change of that
//! group's leader also ends it. The work must therefore be safe to do twice.

use std::rc::Rc;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use kernel_base::error::Result;
use kernel_base::transaction::RowLock;

use super::fetch::lock_request;
use super::holds::Holds;
use super::{Bounds, TxnManager};
use crate::txn::messages::{Lock, LockMode, Requester, WaitPolicy};

const SYSTEM_GROUP: u32 = 0;
/// No row has such a key.
const KEY_PREFIX: &[u8] = b"\0\0\0\0\xff\xffclaim ";

/// Dropping it ends the claim.
pub struct Claim {
    _holds: Holds,
}

impl Claim {
    /// 55P03 if the name is claimed already.
    pub fn take<'a>(
        manager: &'a Rc<TxnManager>,
        name: &'a str,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<Self>> {
        Box::pin(async move {
            let holds = manager.open(Requester::default());
            let mode = LockMode::Update;
            let wait = WaitPolicy::NoWait;
            let request = Lock {
                keys: vec![Bytes::from([KEY_PREFIX, name.as_bytes()].concat())],
                ..lock_request(&holds, RowLock { mode, wait })
            };
            manager
                .within(bounds, manager.lock(&holds, SYSTEM_GROUP, request, bounds))
                .await?;
            Ok(Self { _holds: holds })
        })
    }
}
