//! The terminal's alternate screen, and its keys.

use std::io::{Read, Write, stdin, stdout};

use cli_console::exit::written;
use dbos_operation::Result;
use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetwinsize, tcsetattr,
};
use tokio::sync::oneshot;

use super::layout::{Line, Size, Style};

/// Switches to the alternate screen, hides the cursor, and turns line wrapping off.
const ENTER: &str = "\x1b[?1049h\x1b[?25l\x1b[?7l";
const LEAVE: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";
/// q, Q and Ctrl-C.
const QUIT_KEYS: &[u8] = b"qQ\x03";

/// None if standard output is not a terminal, or does not know its size.
pub fn size() -> Option<Size> {
    let size = tcgetwinsize(stdout()).ok()?;
    (size.ws_col > 0 && size.ws_row > 0).then_some(Size {
        columns: size.ws_col.into(),
        rows: size.ws_row.into(),
    })
}

/// Dropping it restores the terminal.
pub struct Screen {
    /// The earlier modes of standard input, if that is a terminal.
    modes: Option<Termios>,
    quit: Option<oneshot::Receiver<()>>,
    has_colours: bool,
}

impl Screen {
    pub fn enter() -> Result<Self> {
        let mut screen = Self {
            modes: tcgetattr(stdin()).ok(),
            quit: None,
            has_colours: std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()),
        };
        if let Some(mut modes) = screen.modes.clone() {
            // Without ISIG, Ctrl-Z and Ctrl-\ cannot leave the terminal in this state.
            modes.local_modes -= LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG;
            modes.special_codes[SpecialCodeIndex::VMIN] = 1;
            modes.special_codes[SpecialCodeIndex::VTIME] = 0;
            tcsetattr(stdin(), OptionalActions::Now, &modes).map_err(std::io::Error::from)?;
            screen.quit = Some(watch_keys());
        }
        write(ENTER)?;
        Ok(screen)
    }

    /// Overwrites the screen line by line, so that it does not flicker.
    pub fn draw(&self, lines: &[Line]) -> Result<()> {
        let mut frame = String::new();
        for (row, line) in (1..).zip(lines) {
            let style = match line.style {
                Style::Heading => "1",
                Style::Alert if self.has_colours => "31",
                _ => "0",
            };
            frame += &format!("\x1b[{row};1H\x1b[K\x1b[{style}m{}\x1b[0m", line.text);
        }
        if lines.len() < size().unwrap_or_default().rows {
            frame += &format!("\x1b[{};1H\x1b[J", lines.len() + 1);
        }
        write(&frame)
    }

    /// Resolves when the user quits or the terminal closes. It must not be called after that.
    pub async fn quit_key(&mut self) {
        match &mut self.quit {
            Some(quit) => drop(quit.await),
            None => std::future::pending().await,
        }
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // These fail only if the terminal is gone.
        let _ = write(LEAVE);
        if let Some(modes) = &self.modes {
            let _ = tcsetattr(stdin(), OptionalActions::Now, modes);
        }
    }
}

/// The reading thread is not joined: it ends with the process.
fn watch_keys() -> oneshot::Receiver<()> {
    let (quit, receiver) = oneshot::channel();
    std::thread::spawn(move || {
        let mut keys = stdin().lock().bytes().map_while(std::io::Result::ok);
        keys.any(|key| QUIT_KEYS.contains(&key));
        quit.send(())
    });
    receiver
}

fn write(text: &str) -> Result<()> {
    let mut out = stdout().lock();
    written(out.write_all(text.as_bytes()).and_then(|()| out.flush()))
}
