//! `dbos queue`, `dbos topic` and `dbos msg`.

mod mq;
mod msg;

use cli_console::{TargetArgs, block_on};
use dbos_operation::Result;
use futures::future::LocalBoxFuture;

pub use mq::args::{Common, ConsumerArgs, QueueCommand, StartArgs, SubscribeArgs, TopicCommand};
pub use msg::MsgCommand;

pub fn queue(command: QueueCommand, common: &Common) -> Result<()> {
    block_on(mq::queue::run(command, common))
}

pub fn topic(command: TopicCommand, common: &Common) -> Result<()> {
    block_on(mq::topic::run(command, common))
}

pub fn msg(command: MsgCommand, target: &TargetArgs) -> Result<()> {
    block_on(msg::run(command, target))
}

/// `dbos topic subscribe`, as a part of another command.
pub fn subscribe(args: SubscribeArgs, common: &Common) -> LocalBoxFuture<'_, Result<()>> {
    Box::pin(mq::topic::run(TopicCommand::Subscribe(args), common))
}
