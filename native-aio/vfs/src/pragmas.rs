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
