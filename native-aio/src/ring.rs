//! Durable writes through io_uring. This module is independent of Node.js, so unit tests can call it
//! directly.
//!
//! A durable write is either a single request that writes and syncs, or a *link*: a write followed by a
//! separate fsync, which the kernel starts once the write has succeeded. That fsync needs a kernel worker
//! thread, which is sometimes unavailable. The ring then retries the write as a single request.

use crate::request::{write_durably, Completion, Request};
use io_uring::{cqueue, opcode, squeue, types, EnterFlags, IoUring, Probe};
use std::io;
use std::os::fd::{AsRawFd, RawFd};

/// The number of attempts for a submission that fails because the kernel is temporarily out of memory.
const SUBMIT_ATTEMPTS: usize = 16;

/// The maximum number of kernel worker threads that run the fsyncs submitted by one thread. One is enough,
/// because the Raft log has only one fsync in flight at a time. With a higher limit, the kernel would often
/// spawn a second worker just as the first goes to sleep, and the time to spawn it would be spent on the
/// submitting thread.
const SYNC_THREADS: u32 = 1;

/// The layout of `user_data`, which the kernel echoes in each completion. From the lowest bit up, it holds
/// the ticket, a flag that marks the fsync of a link, and the write's sequence number, which is never reused.
const TICKET_BITS: u32 = 16;
const SYNC: u64 = 1 << TICKET_BITS;
const NUMBER_SHIFT: u32 = TICKET_BITS + 1;
/// The `user_data` of requests that do not belong to a write, such as cancellations. It cannot match a write,
/// because the sequence numbers of writes start at 1.
const NO_WRITE: u64 = 0;

pub struct Ring {
    ring: IoUring,
    /// The writes in flight, indexed by ticket. Completions that match none of them are ignored.
    writes: Vec<Option<InFlight>>,
    in_flight: usize,
    last_number: u64,
    /// Whether the kernel supports linking a write to an fsync, and can suppress the write's own completion
    /// when it succeeds.
    has_links: bool,
    /// The number of writes that were retried after the kernel cancelled them. Only tests read this.
    repeated: u64,
    /// Set once the kernel has rejected a submission. Its entries are still queued and their buffers may soon
    /// be freed, so the ring must never submit again.
    broken: bool,
}

#[derive(Clone, Copy)]
struct InFlight {
    number: u64,
    request: Request,
    /// Whether the write and its fsync were submitted as two linked requests.
    linked: bool,
}

impl Ring {
    /// Opens a ring for tickets 0 through `tickets` - 1. Fails if the kernel or a container's seccomp profile
    /// forbids io_uring.
    pub fn new(tickets: u32) -> io::Result<Self> {
        // Do not add io_uring setup flags here. With DEFER_TASKRUN, the ring's descriptor never becomes
        // readable, so the event loop would wait forever. With COOP_TASKRUN, an fsync that is linked to a
        // write would not start until the running JavaScript returns to the event loop.
        let ring = IoUring::builder().dontfork().build(2 * tickets)?;
        let mut probe = Probe::new();
        ring.submitter().register_probe(&mut probe)?;
        if !probe.is_supported(opcode::Write::CODE) {
            return Err(io::Error::from_raw_os_error(libc::ENOSYS));
        }
        let has_links =
            ring.params().is_feature_skip_cqe_on_success() && probe.is_supported(opcode::Fsync::CODE);
        if has_links {
            // This call requires Linux 5.15 or later. It is never reached on older kernels: they also lack
            // the skip-CQE-on-success feature, so `has_links` is false there.
            ring.submitter().register_iowq_max_workers(&mut [SYNC_THREADS, 0])?;
        }
        let writes = vec![None; tickets as usize];
        Ok(Ring { ring, writes, in_flight: 0, last_number: 0, has_links, repeated: 0, broken: false })
    }

    /// Returns a descriptor that becomes readable when a write has completed.
    pub fn descriptor(&self) -> RawFd {
        self.ring.as_raw_fd()
    }

    /// Starts one write.
    ///
    /// # Safety
    /// The bytes of `request` must stay valid until `drain` has returned its completion. No other write in
    /// flight may have the same ticket.
    pub unsafe fn submit(&mut self, request: &Request) -> io::Result<()> {
        let linked = request.separate_sync && self.has_links;
        // SAFETY: guaranteed by the caller.
        unsafe { self.start(*request, linked)? };
        self.in_flight += 1;
        Ok(())
    }

    /// # Safety
    /// See `submit`.
    unsafe fn start(&mut self, request: Request, linked: bool) -> io::Result<()> {
        self.last_number += 1;
        let data = self.last_number << NUMBER_SHIFT | u64::from(request.ticket);
        let file = types::Fd(request.file);
        let write = opcode::Write::new(file, request.bytes, request.length).offset(request.position);
        if linked {
            let link = squeue::Flags::IO_LINK | squeue::Flags::SKIP_SUCCESS;
            let write = write.build().user_data(data).flags(link);
            let sync = opcode::Fsync::new(file).flags(types::FsyncFlags::DATASYNC);
            // SAFETY: the caller keeps the bytes valid, and the queue copies the entries.
            unsafe { self.hand_over(&[write, sync.build().user_data(data | SYNC)])? };
        } else {
            let write = write.rw_flags(libc::RWF_DSYNC);
            // SAFETY: as above.
            unsafe { self.hand_over(&[write.build().user_data(data)])? };
        }
        self.writes[request.ticket as usize] = Some(InFlight { number: self.last_number, request, linked });
        Ok(())
    }

    /// Submits all entries to the kernel at once. A write and the fsync linked to it must be in the same
    /// submission, or the fsync would not wait for the write.
    ///
    /// # Safety
    /// The memory that the entries refer to must stay valid until they have completed.
    unsafe fn hand_over(&mut self, entries: &[squeue::Entry]) -> io::Result<()> {
        if self.broken {
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        // SAFETY: guaranteed by the caller.
        let pushed = unsafe { self.ring.submission().push_multiple(entries) };
        pushed.map_err(|_| io::Error::from_raw_os_error(libc::EBUSY))?;
        let handed_over = self.submit_all(entries.len());
        self.broken = handed_over.is_err();
        handed_over
    }

    fn submit_all(&mut self, queued: usize) -> io::Result<()> {
        for attempt in 1.. {
            match self.ring.submit() {
                Ok(taken) if taken == queued => break,
                Ok(_) => return Err(io::Error::from_raw_os_error(libc::EIO)),
                Err(error) if attempt < SUBMIT_ATTEMPTS && is_temporary(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Cancels the fsyncs that have not started, in case the kernel has no worker for them. `drain` then
    /// retries their writes and returns the completions as usual. An fsync that is already running is not
    /// affected.
    pub fn take_back_syncs(&mut self) -> io::Result<()> {
        for at in 0..self.writes.len() {
            let Some(write) = self.writes[at].filter(|write| write.linked) else { continue };
            let sync = write.number << NUMBER_SHIFT | SYNC | at as u64;
            let cancel = opcode::AsyncCancel::new(sync).build().user_data(NO_WRITE);
            // SAFETY: the entry refers to no memory.
            unsafe { self.hand_over(&[cancel])? };
        }
        Ok(())
    }

    /// Calls `completed` for each completed write. This blocks in only one case: if the kernel has cancelled
    /// a write that cannot be resubmitted, the write is performed synchronously on this thread.
    pub fn drain(&mut self, mut completed: impl FnMut(Completion)) {
        while let Some(entry) = self.next_completion() {
            let data = entry.user_data();
            let ticket = (data & (SYNC - 1)) as u32;
            let slot = &mut self.writes[ticket as usize];
            // Ignore a stale completion. If a write with a linked fsync fails, the fsync's completion arrives
            // later, when a new write may already be using the same ticket. The sequence number tells the two
            // writes apart.
            let Some(write) = slot.filter(|write| write.number == data >> NUMBER_SHIFT) else { continue };
            *slot = None;
            let mut result = entry.result();
            if result == -libc::ECANCELED {
                let Some(repeated) = self.repeat(write) else { continue };
                result = repeated;
            } else if result >= 0 && data & SYNC != 0 {
                result = write.request.length as i32;
            }
            self.in_flight -= 1;
            completed(Completion { ticket, result });
        }
    }

    fn next_completion(&mut self) -> Option<cqueue::Entry> {
        self.ring.completion().next()
    }

    /// Retries a write that the kernel cancelled. That happens after `take_back_syncs`, or if the kernel
    /// could not create a worker thread because of a process limit, a signal or a frozen container.
    ///
    /// A write with a linked fsync is resubmitted as a single request that writes and syncs, which usually
    /// needs no worker thread. Its result arrives later, so this returns `None`. If the cancelled write was
    /// already a single request, this performs it synchronously and returns its result.
    fn repeat(&mut self, write: InFlight) -> Option<i32> {
        self.repeated += 1;
        // SAFETY: the bytes are still valid, because `drain` has not returned the completion.
        unsafe {
            if write.linked && self.start(write.request, false).is_ok() {
                return None;
            }
            Some(write_durably(&write.request))
        }
    }

    /// Blocks until no write is in flight, so that the caller can free the buffers.
    pub fn wait_all(&mut self) {
        while self.in_flight > 0 {
            // Wait without submitting. If the kernel has rejected a submission, its entries are still queued,
            // and they must never be submitted.
            // SAFETY: the call takes no pointers.
            let waited = unsafe {
                self.ring.submitter().enter::<libc::sigset_t>(0, 1, EnterFlags::GETEVENTS.bits(), None)
            };
            if waited.is_err_and(|error| !is_temporary(&error)) {
                // The ring is unusable. The kernel cancels the remaining writes when it is closed.
                return;
            }
            self.drain(|_| {});
        }
    }
}

/// Returns true if retrying the call may succeed.
fn is_temporary(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EINTR | libc::EAGAIN | libc::EBUSY))
}

impl Drop for Ring {
    fn drop(&mut self) {
        self.wait_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arena::Arena;
    use crate::testing::{direct_file, require, write_request};

    fn new_ring(tickets: u32) -> Ring {
        require("io_uring", IoUring::new(1));
        Ring::new(tickets).unwrap()
    }

    #[test]
    fn a_write_is_on_disk_when_it_completes() {
        let mut ring = new_ring(8);
        let (path, file) = direct_file("ring");
        let arena = Arena::new(8192).unwrap();
        arena.fill(7);
        unsafe { ring.submit(&write_request(&file, &arena, 4096, 1)).unwrap() };
        assert_eq!(results_of(&mut ring), [(1, 8192)]);
        let content = std::fs::read(&path).unwrap();
        assert_eq!(content.len(), 4096 + 8192);
        assert!(content[4096..].iter().all(|&byte| byte == 7));
        std::fs::remove_file(path).unwrap();
    }

    #[test]
    fn a_failed_write_completes_with_a_negative_errno() {
        let mut ring = new_ring(8);
        let arena = Arena::new(4096).unwrap();
        let (bytes, length) = (arena.address(), 4096);
        for separate_sync in [false, true] {
            let request = Request { ticket: 5, file: -1, bytes, length, position: 0, separate_sync };
            unsafe { ring.submit(&request).unwrap() };
            assert_eq!(results_of(&mut ring), [(5, -libc::EBADF)]);
        }
    }

    #[test]
    fn a_link_gives_one_completion() {
        let mut ring = new_ring(8);
        let (path, file) = direct_file("link");
        let arena = Arena::new(8192).unwrap();
        for number in 1..=100 {
            arena.fill(number);
            let position = u64::from(number) * 8192;
            let request = Request { separate_sync: true, ..write_request(&file, &arena, position, 3) };
            unsafe { ring.submit(&request).unwrap() };
            assert_eq!(results_of(&mut ring), [(3, 8192)]);
            let content = std::fs::read(&path).unwrap();
            assert!(content[position as usize..].iter().all(|&byte| byte == number));
        }
        std::fs::remove_file(path).unwrap();
    }

    /// When a linked write fails, its fsync completes late, after the ticket has been reused for the next
    /// write.
    #[test]
    fn a_failed_link_does_not_complete_the_next_write_with_its_ticket() {
        let mut ring = new_ring(8);
        let (path, file) = direct_file("failed-link");
        let arena = Arena::new(4096).unwrap();
        for round in 0..100 {
            let good = Request { separate_sync: true, ..write_request(&file, &arena, round * 4096, 0) };
            let bad = Request { file: -1, separate_sync: true, ..write_request(&file, &arena, 0, 0) };
            unsafe { ring.submit(&bad).unwrap() };
            assert_eq!(results_of(&mut ring), [(0, -libc::EBADF)]);
            unsafe { ring.submit(&good).unwrap() };
            assert_eq!(results_of(&mut ring), [(0, 4096)]);
        }
        assert_eq!(std::fs::metadata(&path).unwrap().len(), 100 * 4096);
        std::fs::remove_file(path).unwrap();
    }

    /// All fsyncs share one kernel worker, so most have not started when they are cancelled.
    #[test]
    fn writes_are_repeated_after_their_syncs_were_cancelled() {
        let mut ring = new_ring(64);
        let (path, file) = direct_file("taken-back");
        let arena = Arena::new(4096).unwrap();
        for round in 1..=20 {
            arena.fill(round);
            for ticket in 0..64 {
                let write = write_request(&file, &arena, u64::from(ticket) * 4096, ticket);
                unsafe { ring.submit(&Request { separate_sync: true, ..write }).unwrap() };
            }
            let mut seen = Vec::new();
            while seen.len() < 64 {
                ring.take_back_syncs().unwrap();
                seen.extend(results_of(&mut ring));
            }
            seen.sort();
            assert!(seen.iter().enumerate().all(|(at, &result)| result == (at as u32, 4096)), "{seen:?}");
            let content = std::fs::read(&path).unwrap();
            assert!(content.len() == 64 * 4096 && content.iter().all(|&byte| byte == round));
        }
        assert!(ring.repeated > 0 || !ring.has_links);
        assert_eq!(ring.in_flight, 0);
        std::fs::remove_file(path).unwrap();
    }

    /// Waits for completions, and returns the ticket and result of each.
    fn results_of(ring: &mut Ring) -> Vec<(u32, i32)> {
        let mut seen = Vec::new();
        while seen.is_empty() {
            ring.ring.submit_and_wait(1).unwrap();
            ring.drain(|completion| seen.push((completion.ticket, completion.result)));
        }
        seen
    }

    #[test]
    fn dropping_the_ring_waits_for_writes_in_flight() {
        let mut ring = new_ring(64);
        let (path, file) = direct_file("drop");
        let arena = Arena::new(4096).unwrap();
        for ticket in 0..32 {
            unsafe { ring.submit(&write_request(&file, &arena, u64::from(ticket) * 4096, ticket)).unwrap() };
        }
        drop(ring);
        drop(arena);
        std::fs::remove_file(path).unwrap();
    }
}
