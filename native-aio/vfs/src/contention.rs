//! Turns SQLite's polling for the write lock into waiting in the server's queue.
//!
//! When a lock fails, SQLite's busy handler sleeps through the VFS, and SQLite then tries again. The sleep
//! is skipped, and the next attempt spends the same time in the queue instead. `busy_timeout` thus keeps
//! its meaning, but writers take turns and wake up as soon as the lock is theirs.

use std::cell::Cell;
use std::ffi::c_int;
use std::time::{Duration, Instant};

/// A sleep that begins later than this after a failed lock does not come from the busy handler.
const HANDLER_DELAY: Duration = Duration::from_millis(20);

thread_local! {
    static FAILED_AT: Cell<Option<Instant>> = const { Cell::new(None) };
    static DEFERRED_SLEEP: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Records that this thread is about to return SQLITE_BUSY for a mapped file.
pub fn lock_failed() {
    FAILED_AT.set(Some(Instant::now()));
}

/// Returns true if the sleep has been deferred to the next attempt to lock.
pub fn defer_sleep(microseconds: c_int) -> bool {
    let follows_failure = FAILED_AT.take().is_some_and(|at| at.elapsed() < HANDLER_DELAY);
    DEFERRED_SLEEP.set(follows_failure.then(|| Duration::from_micros(microseconds.max(0) as u64)));
    follows_failure
}

/// Returns the time that SQLite's busy handler believes it has just slept.
pub fn take_deferred_sleep() -> Option<Duration> {
    FAILED_AT.set(None);
    DEFERRED_SLEEP.take()
}
