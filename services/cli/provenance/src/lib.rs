//! `dbos provenance`, `replay`, `governance` and `forget`.

mod forget;
mod governance;
mod provenance;
mod replay;

use cli_console::block_on;
use dbos_operation::Result;
use kernel_api::DataType;

pub use self::provenance::ProvenanceArgs;
pub use forget::ForgetArgs;
pub use governance::GovernanceArgs;
pub use replay::ReplayArgs;

pub fn provenance(args: ProvenanceArgs) -> Result<()> {
    block_on(provenance::run(args))
}

pub fn replay(args: ReplayArgs) -> Result<()> {
    block_on(replay::run(args))
}

pub fn governance(args: GovernanceArgs) -> Result<()> {
    block_on(governance::run(args))
}

pub fn forget(args: ForgetArgs) -> Result<()> {
    block_on(forget::run(args))
}

fn spelling(subject: &str, type_oid: u32) -> Option<String> {
    kernel_api::records::spelling(subject, DataType::from_oid(type_oid)?)
}
