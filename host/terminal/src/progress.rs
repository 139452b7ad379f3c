//! Progress of long operations, on terminals only.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::Screen;

/// A progress bar or spinner. Dropping it clears it from the screen.
pub struct Progress(ProgressBar);

impl Progress {
    /// Adds `count` to the position.
    pub fn advance(&self, count: u64) {
        self.0.inc(count);
    }

    /// Sets position and length.
    pub fn set_position(&self, position: u64, length: u64) {
        self.0.set_length(length);
        self.0.set_position(position);
    }

    /// Sets the text next to the bar.
    pub fn set_message(&self, text: String) {
        self.0.set_message(text);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

/// A bar for a transfer of `total` bytes.
pub fn bytes_bar(screen: &Screen, total: u64, text: &str) -> Progress {
    bar(screen, Some(total), "{msg} {wide_bar} {bytes}/{total_bytes} {eta}", text)
}

/// A bar for `total` items.
pub fn count_bar(screen: &Screen, total: u64, text: &str) -> Progress {
    bar(screen, Some(total), "{msg} {wide_bar} {pos}/{len}", text)
}

/// A spinner for an operation of unknown length.
pub fn spinner(screen: &Screen, text: &str) -> Progress {
    let progress = bar(screen, None, "{spinner} {msg} {elapsed}", text);
    if is_visible(screen) {
        progress.0.enable_steady_tick(Duration::from_millis(100));
    }
    progress
}

fn bar(screen: &Screen, length: Option<u64>, template: &str, text: &str) -> Progress {
    let target = match is_visible(screen) {
        true => ProgressDrawTarget::stderr(),
        false => ProgressDrawTarget::hidden(),
    };
    let bar = ProgressBar::with_draw_target(length, target);
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar.set_message(text.to_owned());
    Progress(bar)
}

fn is_visible(screen: &Screen) -> bool {
    screen.interactive && !screen.json
}
