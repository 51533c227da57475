//! The settings that `dqlited run` passes in the variable DQLITED_RUN, one on each line.

use std::path::PathBuf;
use std::sync::OnceLock;

pub struct Settings {
    pub socket: PathBuf,
    pub preload: bool,
    pub cache_bytes: usize,
    pub buffer_bytes: usize,
    /// The mapped files, as absolute paths without symbolic links.
    pub files: Vec<PathBuf>,
    /// The paths that the user wrote, where they differ from `files`.
    pub aliases: Vec<PathBuf>,
}

/// Returns the settings, or `None` if this process does not run under `dqlited run`.
pub fn get() -> Option<&'static Settings> {
    static SETTINGS: OnceLock<Option<Settings>> = OnceLock::new();
    SETTINGS.get_or_init(|| parse(&std::env::var("DQLITED_RUN").ok()?)).as_ref()
}

fn parse(text: &str) -> Option<Settings> {
    let mut lines = text.split('\n');
    Some(Settings {
        socket: lines.next()?.into(),
        preload: lines.next()? == "1",
        cache_bytes: lines.next()?.parse().ok()?,
        buffer_bytes: lines.next()?.parse().ok()?,
        files: lines.by_ref().take_while(|line| !line.is_empty()).map(PathBuf::from).collect(),
        aliases: lines.map(PathBuf::from).collect(),
    })
}
