//! Durable writes on a background thread, for machines without io_uring, which many containers forbid.

use crate::request::{write_durably, Completion, Request};
use crate::zeroed_file::ZeroedFile;
use std::collections::VecDeque;
use std::io;
use std::os::fd::{IntoRawFd, OwnedFd};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::{Builder, JoinHandle};

/// A job for the writer thread.
pub enum Job {
    Write(Request),
    /// Creates a zero-filled file. The `u32` is the ticket that identifies the job in its completion, whose
    /// result is the new file's descriptor.
    Create(u32, ZeroedFile),
}

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    arrived: Condvar,
    done: Mutex<Vec<Done>>,
}

/// The result of a job. `OwnedFd` closes a new file if `drain` is never called for it.
enum Done {
    Write(Completion),
    Create(u32, io::Result<OwnedFd>),
}

impl Done {
    fn completion(self) -> Completion {
        match self {
            Done::Write(completion) => completion,
            Done::Create(ticket, Ok(file)) => Completion { ticket, result: file.into_raw_fd() },
            Done::Create(ticket, Err(error)) => Completion { ticket, result: negative_errno(&error) },
        }
    }
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    closing: bool,
}

pub struct WriterThread {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

impl WriterThread {
    /// `wake` is called on the writer thread after each completion.
    pub fn new(wake: impl Fn() + Send + 'static) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let shared_with_thread = Arc::clone(&shared);
        let thread =
            Builder::new().name("dqlited-log".into()).spawn(move || run(&shared_with_thread, wake))?;
        Ok(WriterThread { shared, thread: Some(thread) })
    }

    /// Queues a job. The thread runs jobs in order.
    ///
    /// # Safety
    /// The bytes of a write must stay valid until `drain` has returned its completion.
    pub unsafe fn submit(&mut self, job: Job) {
        lock(&self.shared.queue).jobs.push_back(job);
        self.shared.arrived.notify_one();
    }

    /// Calls `completed` for each finished job. Never blocks on the disk.
    pub fn drain(&mut self, mut completed: impl FnMut(Completion)) {
        let done = std::mem::take(&mut *lock(&self.shared.done));
        for job in done {
            completed(job.completion());
        }
    }

    /// Waits for all queued jobs to finish, and joins the thread. New files that `drain` has not returned are
    /// closed when the `WriterThread` is dropped.
    pub fn finish(&mut self) {
        if let Some(thread) = self.thread.take() {
            lock(&self.shared.queue).closing = true;
            self.shared.arrived.notify_one();
            let _ = thread.join();
        }
    }
}

impl Drop for WriterThread {
    fn drop(&mut self) {
        self.finish();
    }
}

/// Locks a mutex, ignoring poisoning. Nothing panics while holding these locks, so their data is always
/// consistent.
fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

fn run(shared: &Shared, wake: impl Fn()) {
    loop {
        let mut queue = lock(&shared.queue);
        while queue.jobs.is_empty() && !queue.closing {
            queue = shared.arrived.wait(queue).unwrap_or_else(|poisoned| poisoned.into_inner());
        }
        let Some(job) = queue.jobs.pop_front() else { return };
        drop(queue);
        let done = match job {
            Job::Write(request) => {
                // SAFETY: the caller of `submit` keeps the bytes valid until the completion.
                let result = unsafe { write_durably(&request) };
                Done::Write(Completion { ticket: request.ticket, result })
            }
            Job::Create(ticket, file) => Done::Create(ticket, file.create()),
        };
        lock(&shared.done).push(done);
        wake();
    }
}

fn negative_errno(error: &io::Error) -> i32 {
    -error.raw_os_error().unwrap_or(libc::EIO)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arena::Arena;
    use crate::testing::{direct_file, write_request};
    use std::sync::mpsc::channel;

    #[test]
    fn writes_complete_in_order_and_are_on_disk() {
        let (sender, receiver) = channel();
        let mut writer = WriterThread::new(move || sender.send(()).unwrap()).unwrap();
        let (path, file) = direct_file("thread");
        let arena = Arena::new(4096).unwrap();
        arena.fill(3);
        for ticket in 0..4 {
            unsafe {
                writer.submit(Job::Write(write_request(&file, &arena, u64::from(ticket) * 4096, ticket)))
            };
        }
        let mut seen = Vec::new();
        while seen.len() < 4 {
            receiver.recv().unwrap();
            writer.drain(|completion| seen.push((completion.ticket, completion.result)));
        }
        assert_eq!(seen, [(0, 4096), (1, 4096), (2, 4096), (3, 4096)]);
        assert!(std::fs::read(&path).unwrap().iter().all(|&byte| byte == 3));
        std::fs::remove_file(path).unwrap();
    }

    #[test]
    fn a_new_file_is_closed_when_its_completion_is_never_read() {
        let directory = std::env::temp_dir();
        let name = format!("native-aio-{}-unclaimed", std::process::id());
        let mut writer = WriterThread::new(|| {}).unwrap();
        let file = ZeroedFile {
            directory: directory.clone(),
            temporary_name: format!("tmp-{name}"),
            name: name.clone(),
            size: 4096,
        };
        unsafe { writer.submit(Job::Create(0, file)) };
        writer.finish();
        let path = directory.join(&name);
        let is_open = || {
            let mut files = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
            files.any(|file| std::fs::read_link(file.path()).is_ok_and(|target| target == path))
        };
        assert!(is_open());
        drop(writer);
        assert!(!is_open());
        std::fs::remove_file(path).unwrap();
    }

    #[test]
    fn finish_waits_for_all_jobs_in_the_queue() {
        let mut writer = WriterThread::new(|| {}).unwrap();
        let (path, file) = direct_file("finish");
        let arena = Arena::new(4096).unwrap();
        for ticket in 0..16 {
            unsafe {
                writer.submit(Job::Write(write_request(&file, &arena, u64::from(ticket) * 4096, ticket)))
            };
        }
        writer.finish();
        assert_eq!(std::fs::metadata(&path).unwrap().len(), 16 * 4096);
        std::fs::remove_file(path).unwrap();
    }
}
