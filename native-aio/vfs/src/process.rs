//! The state that the threads of a process share, and what happens to it when the process forks.

use std::cell::RefCell;
use std::fs::File;
use std::mem::{ManuallyDrop, MaybeUninit};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};

/// A descriptor, and the file that it was opened for. A program that has no open database may close all
/// its descriptors, including those of idle links, and reuse their numbers.
#[derive(Clone, Copy, PartialEq)]
struct Descriptor {
    number: RawFd,
    inode: Option<(libc::dev_t, libc::ino_t)>,
}

impl Descriptor {
    fn of(number: RawFd) -> Self {
        let mut status = MaybeUninit::uninit();
        // SAFETY: `fstat` initializes the structure if it succeeds.
        let status = unsafe { (libc::fstat(number, status.as_mut_ptr()) == 0).then(|| status.assume_init()) };
        Self { number, inode: status.map(|status| (status.st_dev, status.st_ino)) }
    }

    fn is_unchanged(&self) -> bool {
        *self == Self::of(self.number)
    }
}

/// The descriptors of all `PrivateFile`s.
static DESCRIPTORS: Mutex<Vec<Descriptor>> = Mutex::new(Vec::new());

/// The number of forks between the process that loaded the extension and this one.
static GENERATION: AtomicU32 = AtomicU32::new(0);

thread_local! {
    /// Held across a fork, so that the child does not inherit a mutex that another thread has locked.
    static FORK_GUARD: RefCell<Option<MutexGuard<'static, Vec<Descriptor>>>> = const { RefCell::new(None) };
}

fn descriptors() -> MutexGuard<'static, Vec<Descriptor>> {
    DESCRIPTORS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A file or socket that a forked child does not inherit. The child would otherwise interfere with its
/// parent's transaction, or keep the write lock alive after the parent has died.
pub struct PrivateFile {
    file: ManuallyDrop<File>,
    descriptor: Descriptor,
    generation: u32,
}

impl PrivateFile {
    pub fn new(file: File) -> Self {
        let descriptor = Descriptor::of(file.as_raw_fd());
        descriptors().push(descriptor);
        Self { file: ManuallyDrop::new(file), descriptor, generation: GENERATION.load(Ordering::Relaxed) }
    }

    /// Returns false if the file has been closed by a fork, or by the program.
    pub fn is_open(&self) -> bool {
        self.get().is_some() && self.descriptor.is_unchanged()
    }

    /// Returns the file, or `None` if it belongs to an ancestor of this process.
    pub fn get(&self) -> Option<&File> {
        (self.generation == GENERATION.load(Ordering::Relaxed)).then_some(&self.file)
    }
}

impl Drop for PrivateFile {
    fn drop(&mut self) {
        if self.get().is_none() {
            return;
        }
        let mut descriptors = descriptors();
        descriptors.retain(|&descriptor| descriptor != self.descriptor);
        if self.descriptor.is_unchanged() {
            // SAFETY: the file is not used again.
            unsafe { ManuallyDrop::drop(&mut self.file) }
        }
    }
}

pub fn watch_forks() {
    static ONCE: Once = Once::new();
    // SAFETY: the library is never unloaded, so the handlers stay valid.
    ONCE.call_once(|| unsafe {
        libc::pthread_atfork(Some(before_fork), Some(in_parent), Some(in_child));
    });
}

extern "C" fn before_fork() {
    let _ = FORK_GUARD.try_with(|guard| guard.replace(Some(descriptors())));
}

extern "C" fn in_parent() {
    let _ = FORK_GUARD.try_with(RefCell::take);
}

extern "C" fn in_child() {
    GENERATION.fetch_add(1, Ordering::Relaxed);
    let Ok(Some(mut descriptors)) = FORK_GUARD.try_with(RefCell::take) else { return };
    for descriptor in descriptors.drain(..).filter(Descriptor::is_unchanged) {
        // SAFETY: the owner belongs to the previous generation, and so neither uses nor closes it.
        unsafe { libc::close(descriptor.number) };
    }
}

/// Keeps other threads from forking during `work`, so that a child does not inherit its locks.
pub fn between_forks<T>(work: impl FnOnce() -> T) -> T {
    let _guard = descriptors();
    work()
}
