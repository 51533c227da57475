//! Notices when anything reads a placeholder, which the extension and `dqlited run` never do.

use std::collections::{HashMap, HashSet};
use std::ffi::{c_int, CString};
use std::fs::File;
use std::io::Read;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use crate::{clock, system};

/// The interval at which the paths are watched again, in case their files have been replaced.
const RENEW_MS: u64 = 1000;

pub struct PlaceholderReads {
    paths: &'static [PathBuf],
    /// `None` if inotify is unavailable or exhausted, which is no reason not to run the program.
    events: Option<File>,
    /// Maps watch descriptors to indexes in `paths`.
    indexes: HashMap<c_int, usize>,
    /// The watches whose files have been read since they were last opened.
    reported: HashSet<c_int>,
    renewed_at_ms: u64,
}

impl PlaceholderReads {
    pub fn new(paths: &'static [PathBuf]) -> Self {
        // SAFETY: the descriptor is new.
        let events = unsafe { system::own(libc::inotify_init1(libc::IN_CLOEXEC | libc::IN_NONBLOCK)) }.ok();
        let mut reads =
            Self { paths, events, indexes: HashMap::new(), reported: HashSet::new(), renewed_at_ms: 0 };
        reads.renew();
        reads
    }

    pub fn descriptor(&self) -> RawFd {
        self.events.as_ref().map_or(-1, File::as_raw_fd)
    }

    /// Returns the index of a mapped file for each time that it has been opened and read.
    pub fn take(&mut self) -> Vec<usize> {
        if clock::now_ms() - self.renewed_at_ms >= RENEW_MS {
            self.renew();
        }
        let mut buffer = [0; 16 * 1024];
        let length = self.events.as_ref().and_then(|mut file| file.read(&mut buffer).ok()).unwrap_or(0);
        let mut read = Vec::new();
        // The events of a file, unlike those of a directory, have no name and so have a fixed size.
        for bytes in buffer[..length].chunks_exact(size_of::<libc::inotify_event>()) {
            // SAFETY: the bytes are one event.
            let event = unsafe { bytes.as_ptr().cast::<libc::inotify_event>().read_unaligned() };
            if event.mask & libc::IN_ACCESS == 0 {
                self.reported.remove(&event.wd);
            } else if self.reported.insert(event.wd) {
                read.extend(self.indexes.get(&event.wd));
            }
        }
        read
    }

    fn renew(&mut self) {
        self.renewed_at_ms = clock::now_ms();
        for (index, path) in self.paths.iter().enumerate().filter(|(_, path)| path.is_file()) {
            let Ok(path) = CString::new(path.as_os_str().as_bytes()) else { continue };
            let mask = libc::IN_OPEN | libc::IN_ACCESS;
            // SAFETY: the path is a C string.
            let watch = unsafe { libc::inotify_add_watch(self.descriptor(), path.as_ptr(), mask) };
            self.indexes.insert(watch, index);
        }
    }
}
