//! Helpers for the unit tests.

use crate::arena::Arena;
use crate::request::Request;
use std::fs::{File, OpenOptions};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

/// Fails the test if the machine lacks a feature. The probe must not use the code under test, because
/// test/runtime/native/native-build.test.ts reports this failure as a skip.
pub fn require<T>(feature: &str, probe: std::io::Result<T>) {
    if let Err(error) = probe {
        panic!("no {feature} here: {error}");
    }
}

/// Creates a file and opens it for direct I/O, falling back to buffered I/O if the file system rejects that.
pub fn direct_file(name: &str) -> (PathBuf, File) {
    let path = std::env::temp_dir().join(format!("native-aio-{}-{name}", std::process::id()));
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true);
    let file = options.clone().custom_flags(libc::O_DIRECT).open(&path);
    let file = file.unwrap_or_else(|_| options.open(&path).unwrap());
    (path, file)
}

/// Returns a request that writes the whole arena at `position`.
pub fn write_request(file: &File, arena: &Arena, position: u64, ticket: u32) -> Request {
    Request {
        ticket,
        file: file.as_raw_fd(),
        bytes: arena.address(),
        length: arena.size() as u32,
        position,
        separate_sync: false,
    }
}
