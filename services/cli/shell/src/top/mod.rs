//! `dbos top`: an overview of the cluster, redrawn in the terminal or printed once.

mod connection;
mod layout;
mod overview;
mod screen;
mod view;

use std::io::{IsTerminal, Write};
use std::time::Duration;

use clap::Args;
use cli_console::TargetArgs;
use cli_console::exit::written;
use dbos_operation::{Interrupts, Result, Servers};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use connection::Connection;
use layout::Size;
use overview::Overview;
use screen::Screen;

#[derive(Args)]
pub struct TopArgs {
    /// Print the overview once instead of redrawing it
    #[arg(long)]
    once: bool,
    /// Print the overview once, as one line of JSON
    #[arg(long)]
    json: bool,
    /// The time between refreshes, such as 500ms or 10s
    #[arg(long, default_value = "2s", value_parser = dbos_text::times::short_duration)]
    interval: Duration,
    #[command(flatten)]
    target: TargetArgs,
}

pub async fn run(args: TopArgs) -> Result<()> {
    let mut connection = Connection::new(&args.target.urls()?)?;
    let first = Overview::read(&mut connection).await;
    let first = first.map_err(|failure| args.target.unanswered(failure))?;
    let mut out = std::io::stdout();
    if args.json {
        return written(writeln!(out, "{}", first.to_json()));
    }
    if args.once || !out.is_terminal() {
        let size = Size {
            columns: screen::size().map_or(usize::MAX, |size| size.columns),
            rows: usize::MAX,
        };
        let lines = layout::fit(&view::page(&first, ""), size);
        return written(lines.iter().try_for_each(|l| writeln!(out, "{}", l.text)));
    }
    let (sender, overviews) = watch::channel(first);
    tokio::select! {
        () = refresh(connection, args.interval, sender) => Ok(()),
        ended = show(overviews) => ended,
    }
}

/// Reads the overview forever. While no node answers, the last one stays and is marked as stale.
async fn refresh(mut connection: Connection, interval: Duration, shown: watch::Sender<Overview>) {
    loop {
        tokio::time::sleep(interval).await;
        let read = Overview::read(&mut connection).await;
        shown.send_modify(|overview| match read {
            Ok(next) => *overview = next.with_rates_since(overview),
            Err(failure) => overview.stale = Some(failure.message),
        });
    }
}

/// Draws until the user quits.
async fn show(mut overviews: watch::Receiver<Overview>) -> Result<()> {
    let mut interrupts = Interrupts::listen()?;
    let mut resizes = signal(SignalKind::window_change())?;
    let mut screen = Screen::enter()?;
    loop {
        let page = view::page(&overviews.borrow_and_update(), "q quits");
        screen.draw(&layout::fit(&page, screen::size().unwrap_or_default()))?;
        tokio::select! {
            _ = overviews.changed() => {}
            _ = resizes.recv() => {}
            () = screen.quit_key() => return Ok(()),
            () = interrupts.recv() => return Ok(()),
        }
    }
}
