//! The pragmas that SQLite must not carry out on a mapped file, and the answers that it gives instead.

use std::ffi::CStr;

/// SQLite takes the first of these that begins with the pragma's value, and ignores any other value.
const JOURNAL_MODES: [&str; 6] = ["delete", "persist", "off", "truncate", "memory", "wal"];

/// The single value that a pragma returns, or its error message.
pub type Answer = Result<&'static CStr, &'static CStr>;

/// The journal mode that the application sees.
#[derive(Clone, Copy, Default, PartialEq)]
pub enum JournalMode {
    /// Readers and the writer do not block each other, so a mapped file is in WAL mode from the start.
    #[default]
    WalByDefault,
    WalByRequest,
    /// SQLite keeps its journal anyway. It could not get it back on a return to WAL mode, which it never
    /// hears of, and ROLLBACK would silently stop working.
    Off,
    /// A mode that SQLite really is in.
    Rollback,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub enum AutoVacuum {
    #[default]
    None,
    Full,
    Incremental,
}

impl AutoVacuum {
    /// `value` is in lower case.
    pub fn parse(value: &str) -> Self {
        match (value, value.parse()) {
            ("full", _) | (_, Ok(1)) => Self::Full,
            ("incremental", _) | (_, Ok(2)) => Self::Incremental,
            _ => Self::None,
        }
    }
}

/// Returns `None` if SQLite should handle the pragma. `name` and `value` are in lower case.
pub fn answer(
    mode: &mut JournalMode,
    name: &str,
    value: Option<&str>,
    in_transaction: bool,
) -> Option<Answer> {
    match (name, value) {
        ("journal_mode", _) => journal_mode(mode, value, in_transaction),
        ("locking_mode", Some("exclusive")) => Some(Ok(c"normal")),
        ("encoding", Some(encoding)) if encoding.contains("16") => {
            Some(Err(c"a database in dqlited must use UTF-8"))
        }
        _ => None,
    }
}

fn journal_mode(mode: &mut JournalMode, value: Option<&str>, in_transaction: bool) -> Option<Answer> {
    match value.and_then(|value| JOURNAL_MODES.into_iter().find(|name| name.starts_with(value))) {
        None => {}
        Some("wal") => *mode = JournalMode::WalByRequest,
        // A program that never asked for WAL mode does not expect this error.
        Some(_) if in_transaction && *mode == JournalMode::WalByRequest => {
            return Some(Err(c"cannot change out of wal mode from within a transaction"));
        }
        Some("off") => *mode = JournalMode::Off,
        Some(_) => *mode = JournalMode::Rollback,
    }
    match mode {
        JournalMode::WalByDefault | JournalMode::WalByRequest => Some(Ok(c"wal")),
        JournalMode::Off => Some(Ok(c"off")),
        JournalMode::Rollback => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the answer to the last of these journal modes. Only that one is requested in a transaction.
    fn after(values: &[&str], in_transaction: bool) -> Option<Answer> {
        let mut mode = JournalMode::default();
        let (last, earlier) = values.split_last().unwrap();
        for value in earlier {
            answer(&mut mode, "journal_mode", Some(value), false);
        }
        answer(&mut mode, "journal_mode", Some(last), in_transaction)
    }

    #[test]
    fn a_prefix_selects_a_mode_and_any_other_value_is_ignored() {
        assert_eq!(after(&["delete", "w"], false), Some(Ok(c"wal")));
        assert_eq!(after(&["o", "wal2"], false), Some(Ok(c"off")));
        assert_eq!(after(&["bogus"], false), Some(Ok(c"wal")));
        assert_eq!(after(&[""], false), None);
        assert_eq!(after(&["mem", "bogus"], false), None);
    }

    #[test]
    fn only_a_requested_wal_mode_cannot_be_left_in_a_transaction() {
        assert!(matches!(after(&["wal", "delete"], true), Some(Err(_))));
        assert_eq!(after(&["delete"], true), None);
    }

    #[test]
    fn sqlite_handles_the_pragmas_that_are_safe() {
        let ask = |name, value| answer(&mut JournalMode::default(), name, value, false);
        assert_eq!(ask("locking_mode", Some("exclusive")), Some(Ok(c"normal")));
        assert!(matches!(ask("encoding", Some("utf-16le")), Some(Err(_))));
        for (name, value) in [("locking_mode", None), ("encoding", Some("utf-8")), ("cache_size", Some("16"))]
        {
            assert_eq!(ask(name, value), None, "{name}");
        }
    }
}
