//! Lets a connection under `dqlited run --exclusive` start a transaction on its previous snapshot without a
//! round trip. src/run/lease-memory.ts describes the shared memory that tells whether that is still current.

use std::ffi::OsStr;
use std::fs::OpenOptions;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::ptr::{self, NonNull};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

const BOARD_BYTES: usize = 64 * 1024;
const WORD_BYTES: usize = 8;
const STAMP: usize = 0;
const VALID_UNTIL: usize = 16;

type Words = [AtomicU64; BOARD_BYTES / WORD_BYTES];

struct Board(NonNull<Words>);

// SAFETY: the mapping belongs to this value, and is accessed only atomically.
unsafe impl Send for Board {}

impl Board {
    fn open(path: &[u8]) -> Option<Self> {
        let file = OpenOptions::new().read(true).write(true).open(OsStr::from_bytes(path)).ok()?;
        if file.metadata().ok()?.len() < BOARD_BYTES as u64 {
            return None;
        }
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: this creates a new mapping, which outlives the descriptor.
        let start = unsafe {
            libc::mmap(ptr::null_mut(), BOARD_BYTES, access, libc::MAP_SHARED, file.as_raw_fd(), 0)
        };
        NonNull::new(start.cast()).filter(|_| start != libc::MAP_FAILED).map(Self)
    }

    fn word(&self, offset: usize) -> &AtomicU64 {
        // SAFETY: the mapping is valid until `drop`.
        let words = unsafe { self.0.as_ref() };
        &words[offset / WORD_BYTES]
    }
}

impl Drop for Board {
    fn drop(&mut self) {
        // SAFETY: no reference into the mapping is left.
        unsafe { libc::munmap(self.0.as_ptr().cast(), BOARD_BYTES) };
    }
}

struct Grant {
    stamp: u64,
    until_ms: u64,
}

#[derive(Default)]
pub struct Trust {
    board: Option<Board>,
    /// The offset of the word that tells `dqlited run` whether this connection is in a transaction.
    slot: usize,
    grant: Option<Grant>,
    /// Counts the transactions, so that `dqlited run` can tell a busy connection from one long transaction.
    serial: u64,
    /// True if this process cannot open the board, as when it may only read the mapped file.
    pub is_unavailable: bool,
}

impl Trust {
    /// Accepts the trust that `dqlited run` has granted during a transaction.
    pub fn accept(&mut self, slot: usize, until_ms: u64, payload: &[u8]) {
        let Some((stamp, path)) = payload.split_first_chunk().filter(|_| slot < BOARD_BYTES) else { return };
        self.board = self.board.take().or_else(|| Board::open(path));
        self.is_unavailable = self.board.is_none();
        self.slot = slot;
        self.grant = self.board.is_some().then(|| Grant { stamp: u64::from_le_bytes(*stamp), until_ms });
    }

    pub fn forget(&mut self) {
        self.grant = None;
    }

    /// Starts a transaction, and returns true if the previous snapshot is certain to be current.
    pub fn begin(&mut self) -> bool {
        let (Some(board), Some(grant)) = (&self.board, &self.grant) else { return false };
        // The mark comes first. `dqlited run` releases the snapshot if it finds the trust ended, and then no mark.
        self.serial += 1;
        board.word(self.slot).store(self.serial + 1, SeqCst);
        let is_unchanged = u64::from_le(board.word(STAMP).load(SeqCst)) == grant.stamp;
        let until_ms = u64::from_le(board.word(VALID_UNTIL).load(SeqCst)).min(grant.until_ms);
        let is_current = is_unchanged && boot_time_ms() < until_ms;
        if !is_current {
            self.forget();
        }
        is_current
    }

    /// Ends a transaction, and returns true if `dqlited run` must not be told, because it keeps the snapshot.
    pub fn end(&mut self) -> bool {
        let (Some(board), Some(_)) = (&self.board, &self.grant) else { return false };
        board.word(self.slot).store(0, SeqCst);
        true
    }
}

/// Reads the clock that keeps counting while the machine is suspended.
pub fn boot_time_ms() -> u64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the pointer is valid, and every supported kernel has this clock.
    unsafe { libc::clock_gettime(libc::CLOCK_BOOTTIME, &mut time) };
    time.tv_sec as u64 * 1000 + time.tv_nsec as u64 / 1_000_000
}
