//! Translates between the database header in the cluster and the one that a connection sees.
//! See <https://www.sqlite.org/fileformat2.html#the_database_header>.

use crate::cache::Page;
use crate::pragmas::AutoVacuum;

/// How every database in the cluster begins: the magic string, and a page size of 4096.
pub const PREFIX: &[u8] = b"SQLite format 3\0\x10\x00";

const FORMAT_VERSIONS: std::ops::Range<usize> = 18..20;
const ROLLBACK_FORMAT: [u8; 2] = [1, 1];
const CHANGE_COUNTER: usize = 24;
const PAGE_COUNT: usize = 28;
const SCHEMA_COOKIE: usize = 40;
const LARGEST_ROOT_PAGE: usize = 52;
const USER_VERSION: usize = 60;
const INCREMENTAL_VACUUM: usize = 64;
const APPLICATION_ID: usize = 68;
const VERSION_VALID_FOR: usize = 92;

/// The header fields that are private to a connection, and with which SQLite validates its caches.
#[derive(Default)]
pub struct Header {
    counter: u32,
    /// Added to the stored schema cookie.
    cookie_offset: u32,
    /// The last schema cookie that SQLite has read or committed.
    cookie: Option<u32>,
    is_schema_stale: bool,
    /// The mode that the connection has chosen for a new database. It must not change during a transaction.
    pub auto_vacuum: AutoVacuum,
}

impl Header {
    /// Makes SQLite drop its page cache at the start of the next transaction.
    pub fn invalidate_pages(&mut self) {
        // Skip the value that SQLite may have used in a failed commit.
        self.counter = self.counter.wrapping_add(2);
    }

    /// Makes SQLite reload the schema. A database that was dropped and recreated can have the same cookie.
    pub fn invalidate_schema(&mut self) {
        self.is_schema_stale = true;
    }

    /// Rewrites page 1 of the snapshot for SQLite.
    pub fn present(&mut self, page: &mut Page, page_count: u32) {
        // SQLite takes the mode from the header, which a new local file would not have yet.
        if self.auto_vacuum != AutoVacuum::None && is_new(page, page_count) {
            put_word(page, LARGEST_ROOT_PAGE, 1);
            put_word(page, INCREMENTAL_VACUUM, u32::from(self.auto_vacuum == AutoVacuum::Incremental));
        }
        let stored = word(page, SCHEMA_COOKIE);
        if let (true, Some(seen)) = (std::mem::take(&mut self.is_schema_stale), self.cookie) {
            self.cookie_offset = seen.wrapping_add(1).wrapping_sub(stored);
        }
        let cookie = *self.cookie.insert(stored.wrapping_add(self.cookie_offset));
        page[FORMAT_VERSIONS].copy_from_slice(&ROLLBACK_FORMAT);
        put_word(page, CHANGE_COUNTER, self.counter);
        put_word(page, VERSION_VALID_FOR, self.counter);
        put_word(page, PAGE_COUNT, page_count);
        put_word(page, SCHEMA_COOKIE, cookie);
    }

    /// Returns true if SQLite wrote this page 1 to commit. A rollback restores the old counter.
    pub fn is_commit(&self, written: &Page) -> bool {
        word(written, CHANGE_COUNTER) != self.counter
    }

    /// Rewrites a page 1 that SQLite wrote for the cluster. The server sets the other private fields.
    pub fn withdraw(&self, page: &mut Page) {
        put_word(page, SCHEMA_COOKIE, word(page, SCHEMA_COOKIE).wrapping_sub(self.cookie_offset));
    }

    /// Adopts the values that SQLite has committed, so that it keeps its caches.
    pub fn committed(&mut self, written: &Page) {
        self.counter = word(written, CHANGE_COUNTER);
        self.cookie = Some(word(written, SCHEMA_COOKIE));
    }
}

/// Returns true if nothing has been stored in the database.
fn is_new(page: &Page, page_count: u32) -> bool {
    let fields = [SCHEMA_COOKIE, LARGEST_ROOT_PAGE, USER_VERSION, APPLICATION_ID];
    page_count == 1 && fields.into_iter().all(|field| word(page, field) == 0)
}

pub fn claims_wal(page: &Page) -> bool {
    page[FORMAT_VERSIONS] != ROLLBACK_FORMAT
}

/// Returns the size of the database in pages.
pub fn page_count(page: &Page) -> u32 {
    word(page, PAGE_COUNT)
}

fn word(page: &Page, at: usize) -> u32 {
    u32::from_be_bytes([page[at], page[at + 1], page[at + 2], page[at + 3]])
}

fn put_word(page: &mut Page, at: usize, value: u32) {
    page[at..at + 4].copy_from_slice(&value.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cache::PAGE_BYTES;

    /// Returns what SQLite sees of a database in WAL format with nine pages.
    fn presented(header: &mut Header, cookie: u32) -> Page {
        let mut page = [2; PAGE_BYTES];
        put_word(&mut page, SCHEMA_COOKIE, cookie);
        header.present(&mut page, 9);
        page
    }

    #[test]
    fn sqlite_sees_a_rollback_journal_and_a_valid_size() {
        let page = presented(&mut Header::default(), 5);
        assert!(!claims_wal(&page));
        assert_eq!(page_count(&page), 9);
        assert_eq!(word(&page, VERSION_VALID_FOR), word(&page, CHANGE_COUNTER));
    }

    #[test]
    fn sqlite_keeps_its_cache_after_its_own_commit_but_not_after_a_failed_one() {
        for has_succeeded in [true, false] {
            let mut header = Header::default();
            let mut page = presented(&mut header, 5);
            assert!(!header.is_commit(&page));
            let counter = word(&page, CHANGE_COUNTER) + 1;
            put_word(&mut page, CHANGE_COUNTER, counter);
            assert!(header.is_commit(&page));
            if has_succeeded {
                header.committed(&page);
            } else {
                header.invalidate_pages();
            }
            assert_eq!(word(&presented(&mut header, 5), CHANGE_COUNTER) == counter, has_succeeded);
        }
    }

    #[test]
    fn a_replaced_database_gets_a_new_cookie_that_never_reaches_the_cluster() {
        for stored in [0, 5, 6, u32::MAX] {
            let mut header = Header::default();
            presented(&mut header, 5);
            header.invalidate_schema();
            let mut page = presented(&mut header, stored);
            assert_ne!(word(&page, SCHEMA_COOKIE), 5);
            assert_eq!(page, presented(&mut header, stored));
            header.withdraw(&mut page);
            assert_eq!(word(&page, SCHEMA_COOKIE), stored);
        }
    }
}
