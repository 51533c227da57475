//! A mapped file, which SQLite sees as a database with a rollback journal. A SHARED lock is a snapshot, a
//! RESERVED lock is the cluster's write lock, and writes are buffered until the commit.

use std::collections::BTreeMap;
use std::ffi::{c_char, c_int, c_void, CStr};
use std::time::{Duration, Instant};

use crate::cache::{Page, PAGE_BYTES};
use crate::file::OpenFile;
use crate::header::{self, Header};
use crate::link::{Change, Link};
use crate::pragmas::{self, AutoVacuum, JournalMode};
use crate::settings::Settings;
use crate::spool::Spool;
use crate::sqlite::{self, Api, Result};
use crate::{contention, idle_links, report, vacuum};

/// How long the server holds the lock for a connection whose busy handler is certain to try again.
const HOLD_FOR_HANDLER: Duration = Duration::from_millis(250);
/// The same for an application that retries by itself, and may just as well give up.
const HOLD_FOR_APPLICATION: Duration = Duration::from_millis(25);
/// Two failures to lock within this time show that the application is retrying.
const RETRY_WINDOW: Duration = Duration::from_millis(250);

/// The pages that a transaction has written.
struct Changes {
    /// Maps page numbers to offsets in `spool`.
    offsets: BTreeMap<u32, u64>,
    spool: Spool,
    spool_bytes: u64,
}

impl Changes {
    /// Returns false if the page has not been written.
    fn read(&mut self, number: u32, target: &mut Page) -> Result<bool> {
        let Some(&offset) = self.offsets.get(&number) else { return Ok(false) };
        self.spool.read(target, offset).map(|()| true)
    }

    fn write(&mut self, number: u32, content: &[u8]) -> Result {
        let offset = self.offsets.get(&number).copied().unwrap_or(self.spool_bytes);
        self.spool.write(content, offset)?;
        self.offsets.insert(number, offset);
        self.spool_bytes = self.spool_bytes.max(offset + PAGE_BYTES as u64);
        Ok(())
    }

    fn clear(&mut self) {
        self.offsets.clear();
        self.spool.clear();
        self.spool_bytes = 0;
    }
}

pub struct Database {
    api: Api,
    /// Where SQLite keeps the connection that is using the file. In a shared cache, that changes.
    connection: *const *mut c_void,
    link: Link,
    header: Header,
    changes: Changes,
    /// The size of the database within the transaction.
    page_count: u32,
    /// The lock level that SQLite believes it has.
    level: c_int,
    /// Whether the server may be holding the write lock for this connection.
    holds_lock: bool,
    /// True from the commit until SQLite has finished its side of the transaction.
    has_committed: bool,
    /// The error that keeps this transaction from committing. A statement may have stopped halfway.
    doomed: Option<c_int>,
    /// True if SQLite has undone a commit in its cache, which therefore no longer matches the snapshot.
    has_diverged: bool,
    /// True if SQLite must drop its cache before the next transaction, even if nobody else commits.
    is_cache_suspect: bool,
    lock_failed_at: Option<Instant>,
    journal_mode: JournalMode,
}

impl Database {
    pub fn new(api: Api, settings: &Settings, link: Link) -> Self {
        Self {
            api,
            connection: std::ptr::null(),
            link,
            header: Header::default(),
            changes: Changes {
                offsets: BTreeMap::new(),
                spool: Spool::new(settings.buffer_bytes),
                spool_bytes: 0,
            },
            page_count: 0,
            level: sqlite::LOCK_NONE,
            holds_lock: false,
            has_committed: false,
            doomed: None,
            has_diverged: false,
            is_cache_suspect: false,
            lock_failed_at: None,
            journal_mode: JournalMode::default(),
        }
    }

    fn begin(&mut self) -> Result {
        let change = self.link.begin()?;
        if change != Change::Nothing || self.has_diverged || self.is_cache_suspect {
            self.header.invalidate_pages();
        }
        if change == Change::PagesAndSchema {
            self.header.invalidate_schema();
        }
        self.page_count = self.link.page_count;
        self.has_diverged = false;
        self.is_cache_suspect = false;
        Ok(())
    }

    fn take_write_lock(&mut self) -> Result {
        if self.has_diverged {
            return Err(sqlite::BUSY_SNAPSHOT);
        }
        let is_retry = self.lock_failed_at.take().is_some_and(|at| at.elapsed() < RETRY_WINDOW);
        let result = self.link.lock();
        self.holds_lock = result.is_ok();
        if result.is_err_and(is_busy) {
            // An application with its own busy handler, such as Rails, needs a place in the queue too.
            if is_retry {
                let _ = self.link.queue(Duration::ZERO, HOLD_FOR_APPLICATION);
            }
            self.lock_failed_at = Some(Instant::now());
        }
        result
    }

    fn raise_lock(&mut self, level: c_int) -> Result {
        if let Some(sleep) = contention::take_deferred_sleep() {
            self.link.queue(sleep, HOLD_FOR_HANDLER)?;
        }
        if self.level == sqlite::LOCK_NONE {
            self.begin()?;
            self.level = sqlite::LOCK_SHARED;
        }
        // EXCLUSIVE does not have to wait for readers, because they have their snapshots.
        if level >= sqlite::LOCK_RESERVED && self.level < sqlite::LOCK_RESERVED {
            self.take_write_lock()?;
        }
        self.level = self.level.max(level);
        Ok(())
    }

    fn read_page(&mut self, number: u32, page: &mut Page) -> Result {
        if self.has_diverged {
            return Err(sqlite::BUSY_SNAPSHOT);
        }
        if self.changes.read(number, page)? || number > self.link.page_count {
            return Ok(());
        }
        self.link.read(number, page)?;
        if number == 1 {
            self.header.present(page, self.link.page_count);
        }
        Ok(())
    }

    fn doom(&mut self, code: c_int) -> c_int {
        if self.level >= sqlite::LOCK_RESERVED {
            self.doomed.get_or_insert(code);
        }
        code
    }

    /// Handles SQLITE_FCNTL_SYNC, the last point at which SQLite always reports an error to the
    /// application. It also arrives at the end of a rollback, which never names a super-journal.
    fn sync(&mut self, has_super_journal: bool) -> Result {
        let mut page_one = [0; PAGE_BYTES];
        let is_commit = self.changes.read(1, &mut page_one)? && self.header.is_commit(&page_one);
        if is_commit || has_super_journal {
            self.commit(!has_super_journal)?;
        }
        Ok(())
    }

    /// `may_stay_open` is false if SQLite has gone too far to leave the transaction open after an error.
    fn commit(&mut self, may_stay_open: bool) -> Result {
        if self.changes.offsets.is_empty() {
            return Ok(());
        }
        let Err(code) = self.doomed.map_or_else(|| self.send_changes(), Err) else { return Ok(()) };
        if !is_busy(code) {
            return Err(self.doom(code));
        }
        // SQLite leaves the transaction open only for the plain code. After any other it rolls back, and a
        // driver reports the next COMMIT as a success. So every repetition is busy too, until a ROLLBACK.
        let code = if may_stay_open { sqlite::BUSY } else { sqlite::ABORT_ROLLBACK };
        if self.doomed.replace(code) == Some(sqlite::BUSY) {
            report::warn("a COMMIT is being repeated, but cannot succeed: roll back, and run the whole transaction again");
        }
        Err(code)
    }

    fn send_changes(&mut self) -> Result {
        // In exclusive locking mode, SQLite does not lock again for each transaction.
        if !self.holds_lock {
            self.take_write_lock()?;
        }
        let mut page_one = [0; PAGE_BYTES];
        self.read_page(1, &mut page_one)?;
        if !page_one.starts_with(header::PREFIX) {
            return Err(wrong_page_size());
        }
        // The size comes from the header, because SQLite truncates the file only after the commit.
        let page_count = header::page_count(&page_one);
        let old_count = self.link.page_count.min(page_count);
        let changed = self.changes.offsets.keys().copied().filter(|number| (2..=old_count).contains(number));
        let numbers: Vec<u32> = [1].into_iter().chain(changed).chain(old_count + 1..=page_count).collect();
        self.link.commit(&numbers, page_count, |number, page| {
            if number == 1 {
                *page = page_one;
                self.header.withdraw(page);
            } else if !self.changes.read(number, page)? {
                // SQLite does not write a new page that it has freed again.
                page.fill(0);
            }
            Ok(())
        })?;
        self.header.committed(&page_one);
        // A restored backup may claim to be in WAL mode. SQLite must not find that in its cache.
        self.is_cache_suspect |= header::claims_wal(&page_one);
        self.changes.clear();
        self.page_count = page_count;
        self.holds_lock = false;
        self.has_committed = true;
        Ok(())
    }

    /// Handles SQLITE_FCNTL_PRAGMA. `words` holds the result, the name and the value.
    unsafe fn pragma(&mut self, words: &mut [*mut c_char; 3]) -> Result {
        let lowercase = |word: *mut c_char| {
            (!word.is_null()).then(|| CStr::from_ptr(word).to_string_lossy().to_ascii_lowercase())
        };
        let (name, value) = (lowercase(words[1]).unwrap_or_default(), lowercase(words[2]));
        let in_transaction = self.level != sqlite::LOCK_NONE;
        // A request for WAL mode writes the header of a local file, after which it is too late.
        let may_choose = !in_transaction && self.journal_mode != JournalMode::WalByRequest;
        if let ("auto_vacuum", Some(value), true) = (name.as_str(), &value, may_choose) {
            self.header.auto_vacuum = AutoVacuum::parse(value);
            self.is_cache_suspect = true;
        }
        let answer = pragmas::answer(&mut self.journal_mode, &name, value.as_deref(), in_transaction)
            .ok_or(sqlite::NOTFOUND)?;
        let (Ok(text) | Err(text)) = answer;
        words[0] = self.api.copy(text);
        answer.map(drop).map_err(|_| sqlite::ERROR)
    }
}

impl OpenFile for Database {
    fn read(&mut self, target: &mut [u8], offset: u64) -> Result<usize> {
        if self.level == sqlite::LOCK_NONE {
            // When SQLite opens a file, it reads the page size without a lock.
            let prefix = target.get_mut(..header::PREFIX.len()).filter(|_| offset == 0);
            prefix.ok_or_else(needs_locks)?.copy_from_slice(header::PREFIX);
            return Ok(target.len());
        }
        self.link.keep_alive();
        let (number, start) = (page_at(offset), offset as usize % PAGE_BYTES);
        if number > self.page_count {
            return Ok(0);
        }
        let mut page = [0; PAGE_BYTES];
        self.read_page(number, &mut page).map_err(|code| failed_read(number, self.doom(code)))?;
        target.copy_from_slice(page.get(start..start + target.len()).ok_or_else(wrong_page_size)?);
        Ok(target.len())
    }

    fn write(&mut self, source: &[u8], offset: u64) -> Result {
        if source.len() != PAGE_BYTES || !offset.is_multiple_of(PAGE_BYTES as u64) {
            return Err(self.doom(wrong_page_size()));
        }
        // If another attached file fails after our commit, SQLite tries to undo that, which is impossible.
        self.has_diverged |= self.has_committed;
        self.link.keep_alive();
        self.changes.write(page_at(offset), source).map_err(|code| self.doom(code))?;
        self.page_count = self.page_count.max(page_at(offset));
        Ok(())
    }

    fn truncate(&mut self, size: u64) -> Result {
        // Restoring a backup with smaller pages can cut off page 1, and with it the sign of a commit.
        if size == 0 || !size.is_multiple_of(PAGE_BYTES as u64) {
            return Err(self.doom(wrong_page_size()));
        }
        self.page_count = (size / PAGE_BYTES as u64) as u32;
        self.changes.offsets.split_off(&(self.page_count + 1));
        Ok(())
    }

    fn size(&mut self) -> Result<u64> {
        if self.level == sqlite::LOCK_NONE {
            return Err(needs_locks());
        }
        Ok(u64::from(self.page_count) * PAGE_BYTES as u64)
    }

    fn lock(&mut self, level: c_int) -> Result {
        let result = self.raise_lock(level);
        if result.is_err_and(is_busy) {
            contention::lock_failed();
        }
        result
    }

    unsafe fn locked(this: *const Self, level: c_int) {
        let (api, connection) = ((*this).api, (*this).connection);
        if level == sqlite::LOCK_EXCLUSIVE && !connection.is_null() {
            vacuum::keep_page_size(api, *connection);
        }
    }

    fn unlock(&mut self, level: c_int) {
        if level >= self.level {
            return;
        }
        // A rollback without a journal leaves the discarded pages in SQLite's cache.
        self.is_cache_suspect |= !self.changes.offsets.is_empty();
        self.has_diverged |= std::mem::take(&mut self.has_committed);
        self.changes.clear();
        self.doomed = None;
        self.page_count = self.link.page_count;
        if std::mem::take(&mut self.holds_lock) {
            self.link.unlock();
        }
        if level == sqlite::LOCK_NONE {
            self.link.end();
        }
        self.level = level;
    }

    unsafe fn control(&mut self, operation: c_int, argument: *mut c_void) -> Result {
        match operation {
            sqlite::FCNTL_SYNC => self.sync(!argument.is_null())?,
            sqlite::FCNTL_COMMIT_PHASETWO => {
                // Normally nothing is left. In exclusive locking mode, though, SQLite does not advance the
                // change counter, so `sync` cannot tell a commit from a rollback.
                self.commit(false)?;
                self.has_committed = false;
            }
            sqlite::FCNTL_PRAGMA => self.pragma(&mut *argument.cast())?,
            sqlite::FCNTL_PDB => self.connection = argument.cast(),
            sqlite::FCNTL_MMAP_SIZE => *argument.cast::<i64>() = 0,
            sqlite::FCNTL_VFSNAME => *argument.cast() = self.api.copy(sqlite::VFS_NAME),
            _ => return Err(sqlite::NOTFOUND),
        }
        Ok(())
    }

    fn close(mut self) {
        self.unlock(sqlite::LOCK_NONE);
        idle_links::keep(self.link);
    }
}

fn page_at(offset: u64) -> u32 {
    (offset / PAGE_BYTES as u64) as u32 + 1
}

fn is_busy(code: c_int) -> bool {
    code & 0xff == sqlite::BUSY
}

/// In WAL mode, a statement that has its snapshot is never busy. Drivers rely on that: they step a busy
/// statement again, which would restart a query and repeat its rows. Page 1 is read only as a transaction
/// begins, when trying again is harmless.
fn failed_read(number: u32, code: c_int) -> c_int {
    if number > 1 && is_busy(code) {
        return sqlite::ABORT_ROLLBACK;
    }
    code
}

fn wrong_page_size() -> c_int {
    report::warn("a database in the cluster must keep its page size of 4096 bytes");
    sqlite::NOTADB
}

fn needs_locks() -> c_int {
    report::warn(
        "a mapped file cannot be the target of VACUUM INTO, or be opened with nolock=1 or immutable=1",
    );
    sqlite::CANTOPEN
}
