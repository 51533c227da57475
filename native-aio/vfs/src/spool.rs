//! Temporary storage with bounded memory.

use std::fs::File;
use std::io;
use std::os::fd::FromRawFd;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::FileExt;

use crate::process::PrivateFile;
use crate::report;
use crate::sqlite::{self, Result};

/// A byte array whose first `limit` bytes are in memory. The rest is in an unnamed temporary file.
pub struct Spool {
    limit: usize,
    memory: Vec<u8>,
    file: Option<PrivateFile>,
}

impl Spool {
    pub fn new(limit: usize) -> Self {
        Self { limit, memory: Vec::new(), file: None }
    }

    pub fn write(&mut self, source: &[u8], offset: u64) -> Result {
        let (near, far) = source.split_at(self.bytes_in_memory(source.len(), offset));
        self.memory_at(offset, near.len()).copy_from_slice(near);
        if far.is_empty() {
            return Ok(());
        }
        self.file()?.write_all_at(far, offset + near.len() as u64).map_err(explain)
    }

    /// Reads bytes that do not extend past the last one written.
    pub fn read(&mut self, target: &mut [u8], offset: u64) -> Result {
        let (near, far) = target.split_at_mut(self.bytes_in_memory(target.len(), offset));
        near.copy_from_slice(self.memory_at(offset, near.len()));
        if far.is_empty() {
            return Ok(());
        }
        self.file()?.read_exact_at(far, offset + near.len() as u64).map_err(explain)
    }

    pub fn clear(&mut self) {
        *self = Self::new(self.limit);
    }

    fn bytes_in_memory(&self, length: usize, offset: u64) -> usize {
        length.min((self.limit as u64).saturating_sub(offset) as usize)
    }

    fn memory_at(&mut self, offset: u64, length: usize) -> &mut [u8] {
        if length == 0 {
            return &mut [];
        }
        let end = offset as usize + length;
        self.memory.resize(end.max(self.memory.len()), 0);
        &mut self.memory[offset as usize..end]
    }

    fn file(&mut self) -> Result<&File> {
        if self.file.is_none() {
            self.file = Some(PrivateFile::new(create_temporary_file().map_err(explain)?));
        }
        self.file.as_ref().and_then(PrivateFile::get).ok_or(sqlite::BUSY_SNAPSHOT)
    }
}

fn create_temporary_file() -> io::Result<File> {
    let directory = std::env::var_os("SQLITE_TMPDIR").map_or_else(std::env::temp_dir, Into::into);
    let mut template = directory.join("dqlited-XXXXXX\0").into_os_string().into_vec();
    // SAFETY: the template ends with a NUL, and nothing else owns the new descriptor.
    unsafe {
        let descriptor = libc::mkostemp(template.as_mut_ptr().cast(), libc::O_CLOEXEC);
        if descriptor < 0 {
            return Err(io::Error::last_os_error());
        }
        libc::unlink(template.as_ptr().cast());
        Ok(File::from_raw_fd(descriptor))
    }
}

fn explain(error: io::Error) -> std::ffi::c_int {
    report::warn(&format!("a large transaction cannot use its temporary file (see SQLITE_TMPDIR): {error}"));
    sqlite::FULL
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_range_reads_back_wherever_the_memory_ends() {
        for limit in 0..=12 {
            let mut spool = Spool::new(limit);
            spool.write(b"world", 6).unwrap();
            spool.write(b"hello, ", 0).unwrap();
            assert_eq!(spool.file.is_some(), limit < 11);
            assert!(spool.memory.len() <= limit);
            for (start, end) in (0..=11).flat_map(|end| (0..=end).map(move |start| (start, end))) {
                let mut target = vec![0; end - start];
                spool.read(&mut target, start as u64).unwrap();
                assert_eq!(target, b"hello, orld"[start..end]);
            }
        }
    }
}
