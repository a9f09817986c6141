//! `dbos backup verify --restore`: proves that a backup restores.
//!
//! The first restore loads exactly the backup's snapshot, which the checksum describes. If a real
//! restore would add changes or repeat erasures, a second one does that too.

use cli_console::output::report;
use dbos_backup::{Catalogues, Location, Wanted, time};
use dbos_operation::Result;
use dbos_partial_restore::Scratch;

use crate::backup::VerifyArgs;
use crate::cluster::check::check_tables;

pub async fn run(args: &VerifyArgs, catalogues: &dyn Catalogues) -> Result<()> {
    let access = args.access.access();
    let location = Location {
        path: &args.store,
        access: &access,
    };
    let mut node = Scratch::start().await?;
    let compared =
        dbos_backup::restore_and_compare(&node.urls, location, args.number, catalogues).await?;
    let mut restored_to = None;
    if compared.has_more {
        drop(node);
        node = Scratch::start().await?;
        let wanted = Wanted {
            number: args.number,
            to: None,
        };
        let restored = dbos_backup::restore(&node.urls, location, wanted, &[], catalogues).await?;
        restored_to = restored.to.map(time);
    }
    let totals = check_tables(&node.urls, args.json).await?;
    totals.outcome()?;

    let number = compared.summary.number;
    let changes = restored_to
        .as_ref()
        .map(|to| format!(" with the changes up to {to}"));
    let comparison = match compared.records {
        Some(records) => format!("its {records} keys match the checksum"),
        None => "it is of a release that took no checksum".to_owned(),
    };
    let text = format!(
        "backup {number} restores{}; {comparison}; {totals}",
        changes.unwrap_or_default()
    );
    let mut json = serde_json::json!(totals);
    json["restored"] = number.into();
    json["to"] = restored_to.into();
    json["compared_keys"] = compared.records.into();
    report(args.json, json, text);
    Ok(())
}
