//! What the program would have inherited from the caller of `dqlited run`, had Node.js not changed it. See
//! src/run/inheritance.ts.

use std::ffi::{c_int, OsStr, OsString};
use std::io;
use std::mem::zeroed;
use std::os::unix::ffi::OsStringExt;
use std::ptr::null_mut;

use crate::system::check;

/// A byte that Node.js cannot pass as it is arrives as the character with this code plus its own.
const ESCAPE_BASE: u32 = 0x10ff00;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Inheritance {
    /// Bit 0 stands for signal 1.
    ignored: u64,
    blocked: u64,
    /// The soft limit on open files, or 0 if it is unknown.
    max_files: u64,
    /// Bit 0 stands for the standard input.
    closed_streams: u64,
}

impl Inheritance {
    /// Takes the fields as decimal numbers, separated by commas.
    pub fn parse(text: &str) -> Option<Self> {
        let numbers: Option<Vec<u64>> = text.split(',').map(|word| word.parse().ok()).collect();
        let [ignored, blocked, max_files, closed_streams] = numbers?.try_into().ok()?;
        Some(Self { ignored, blocked, max_files, closed_streams })
    }

    /// Called in the program's process, just before `exec`.
    pub fn apply(self) -> io::Result<()> {
        let has = |bits: u64, index: c_int| bits >> index & 1 == 1;
        // SAFETY: zero is valid for both structures, and the pointers are valid during the calls.
        unsafe {
            let (mut mask, mut limit) = (zeroed(), zeroed());
            for signal in 1..=64 {
                libc::signal(
                    signal,
                    if has(self.ignored, signal - 1) { libc::SIG_IGN } else { libc::SIG_DFL },
                );
                if has(self.blocked, signal - 1) {
                    libc::sigaddset(&mut mask, signal);
                }
            }
            if self.max_files > 0 && libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) == 0 {
                limit.rlim_cur = limit.rlim_max.min(self.max_files as _);
                libc::setrlimit(libc::RLIMIT_NOFILE, &limit);
            }
            for stream in (0..3).filter(|&stream| has(self.closed_streams, stream)) {
                libc::close(stream);
            }
            check(libc::sigprocmask(libc::SIG_SETMASK, &mask, null_mut())).map(drop)
        }
    }
}

/// Returns the original bytes of an argument, or of the name or value of a variable.
pub fn unescaped(text: &OsStr) -> OsString {
    let mut bytes = Vec::new();
    for character in text.to_string_lossy().chars() {
        match u32::from(character).checked_sub(ESCAPE_BASE) {
            Some(byte @ 0x80..) => bytes.push(byte as u8),
            _ => bytes.extend(character.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    OsString::from_vec(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_four_numbers_are_needed() {
        let parsed = Inheritance { ignored: 1, blocked: u64::MAX, max_files: 1024, closed_streams: 4 };
        assert_eq!(Inheritance::parse("1,18446744073709551615,1024,4"), Some(parsed));
        for text in ["", "1,2,3", "1,2,3,4,5", "1,2,x,4"] {
            assert_eq!(Inheritance::parse(text), None, "{text}");
        }
    }

    #[test]
    fn only_escaped_bytes_change() {
        assert_eq!(unescaped("é\u{10ff41}".as_ref()), "é\u{10ff41}");
        assert_eq!(unescaped("a\u{10ffe9}\u{10ff80}".as_ref()).into_vec(), b"a\xe9\x80");
    }
}
