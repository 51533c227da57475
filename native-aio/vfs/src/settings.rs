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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_line_separates_the_files_from_their_aliases() {
        let settings = parse("/run/socket\n1\n4096\n8192\n/a b.db\n/c.db\n\n/link/c.db").unwrap();
        assert_eq!(settings.socket, PathBuf::from("/run/socket"));
        assert_eq!((settings.preload, settings.cache_bytes, settings.buffer_bytes), (true, 4096, 8192));
        assert_eq!(settings.files, ["/a b.db", "/c.db"].map(PathBuf::from));
        assert_eq!(settings.aliases, [PathBuf::from("/link/c.db")]);
        assert!(parse("/run/socket\n0\n1\n1\n/a.db\n").unwrap().aliases.is_empty());
    }

    #[test]
    fn incomplete_settings_are_no_settings() {
        for text in ["", "/run/socket\n1\n4096", "/run/socket\n1\n4MiB\n1\n/a.db", "/run/socket\n1\n1\n-1"] {
            assert!(parse(text).is_none(), "{text}");
        }
    }
}
