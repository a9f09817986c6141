//! How an operation reports its progress and its warnings without printing them.
//!
//! A program chooses one [`Observer`] for the whole process. Without one, the reports become
//! `tracing` events.

use std::fmt::Display;
use std::sync::OnceLock;

static OBSERVER: OnceLock<&'static dyn Observer> = OnceLock::new();

/// Receives the reports of all operations. Each is one line, and may hold control characters.
pub trait Observer: Sync {
    /// A warning, or a line of a long-running process's log.
    fn notice(&self, text: &str);

    /// A step begins. `is_usually_short` means that it mostly takes less than a second.
    fn step(&self, text: &str, is_usually_short: bool) -> Box<dyn Step>;
}

/// An observer's view of one step. Dropping it ends the step.
pub trait Step: Send + Sync {
    /// Replaces the step's text.
    fn update(&self, text: String);

    /// As [`Observer::notice`], during this step.
    fn notice(&self, text: &str);
}

/// Chooses the observer. Only a call before the first report has an effect.
pub fn observe(observer: &'static dyn Observer) {
    OBSERVER.get_or_init(|| observer);
}

fn observer() -> &'static dyn Observer {
    *OBSERVER.get_or_init(|| &Tracing)
}

/// Reports a warning or a line of a log.
pub fn notify(text: impl Display) {
    observer().notice(&text.to_string());
}

/// A step of an operation. It lasts until this is dropped.
pub struct Progress(Box<dyn Step>);

impl Progress {
    pub fn start(text: impl AsRef<str>) -> Self {
        Self(observer().step(text.as_ref(), false))
    }

    /// For a step that mostly takes less than a second. It needs a Tokio runtime.
    pub fn start_quietly(text: impl AsRef<str>) -> Self {
        Self(observer().step(text.as_ref(), true))
    }

    pub fn update(&self, text: impl Into<String>) {
        self.0.update(text.into());
    }

    pub fn notify(&self, text: impl Display) {
        self.0.notice(&text.to_string());
    }

    pub fn finish(self) {}
}

struct Tracing;

impl Observer for Tracing {
    fn notice(&self, text: &str) {
        tracing::info!("{text}");
    }

    fn step(&self, text: &str, _: bool) -> Box<dyn Step> {
        tracing::debug!("{text}");
        Box::new(Self)
    }
}

impl Step for Tracing {
    fn update(&self, text: String) {
        tracing::debug!("{text}");
    }

    fn notice(&self, text: &str) {
        tracing::info!("{text}");
    }
}
