//! Keeps VACUUM from changing the page size of a mapped file.
//!
//! A connection remembers the last `PRAGMA page_size`, and both VACUUM and VACUUM INTO apply it. In WAL mode,
//! VACUUM forgets it instead, right after it has locked the file. SQLite does not know that a mapped file is
//! in that mode, so we do the same at the same point. VACUUM INTO takes no such lock.

use std::ffi::{c_void, CStr};
use std::ptr::null_mut;

use crate::sqlite::Api;

/// Call this when `connection` has taken an EXCLUSIVE lock. It calls back into the connection's main file.
pub unsafe fn keep_page_size(api: Api, connection: *mut c_void) {
    let next = |&previous: &_| Some((api.next_stmt)(connection, previous)).filter(|next| !next.is_null());
    let is_vacuuming = std::iter::successors(next(&null_mut()), next)
        .filter(|&statement| (api.stmt_busy)(statement) != 0)
        .map(|statement| (api.sql)(statement))
        .any(|sql| !sql.is_null() && is_vacuum(CStr::from_ptr(sql).to_bytes()));
    if is_vacuuming {
        // If an authorizer denies this, a VACUUM to another page size fails, and changes nothing.
        (api.exec)(connection, c"PRAGMA page_size=0".as_ptr(), null_mut(), null_mut(), null_mut());
    }
}

/// `sql` is a valid statement, so its first letter outside a comment begins its first keyword.
fn is_vacuum(mut sql: &[u8]) -> bool {
    fn after<'a>(text: &'a [u8], end: &[u8]) -> &'a [u8] {
        text.windows(end.len()).position(|window| window == end).map_or(&[], |at| &text[at + end.len()..])
    }
    loop {
        sql = match sql {
            [b'-', b'-', rest @ ..] => after(rest, b"\n"),
            [b'/', b'*', rest @ ..] => after(rest, b"*/"),
            [first, rest @ ..] if !first.is_ascii_alphabetic() => rest,
            _ => return sql.get(..6).is_some_and(|word| word.eq_ignore_ascii_case(b"vacuum")),
        };
    }
}
