//! Creates durable, zero-filled files for the log.

use crate::arena::Arena;
use std::fs::{remove_file, rename, File, OpenOptions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{fchown, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// How many bytes of zeros are written at a time. This is kept small, because a write to the Raft log may
/// have to wait for one such chunk to finish.
const CHUNK_BYTES: usize = 128 * 1024;

/// The specification of a file to create.
pub struct ZeroedFile {
    pub directory: PathBuf,
    /// The file's name until it is complete, so that a file called `name` has its full size even after a
    /// crash.
    pub temporary_name: String,
    pub name: String,
    /// Must be a multiple of the direct I/O block size.
    pub size: u64,
}

impl ZeroedFile {
    /// Creates the file synchronously. Returns a descriptor for direct writes once both the zeros and the
    /// directory entry are durable. No file is left behind on error.
    ///
    /// The zeros bypass the page cache. Otherwise every later direct write would first have to evict its
    /// page.
    pub fn create(&self) -> io::Result<OwnedFd> {
        let (temporary, path) = (self.directory.join(&self.temporary_name), self.directory.join(&self.name));
        let made = self.write_zeros(&temporary).and_then(|file| rename(&temporary, &path).map(|()| file));
        let file = made.inspect_err(|_| drop(remove_file(&temporary)))?;
        File::open(&self.directory)?.sync_all()?;
        Ok(file.into())
    }

    fn write_zeros(&self, path: &Path) -> io::Result<File> {
        let mut options = OpenOptions::new();
        let file =
            options.write(true).create_new(true).mode(0o600).custom_flags(libc::O_DIRECT).open(path)?;
        self.keep_owner(&file)?;
        let zeros = Arena::new(CHUNK_BYTES)?;
        let mut written = 0;
        while written < self.size {
            let length = (self.size - written).min(CHUNK_BYTES as u64) as usize;
            written += file.write_at(&zeros.bytes()[..length], written)? as u64;
        }
        file.sync_all()?;
        Ok(file)
    }

    /// When running as root, chowns the file to the directory's owner, so that a server running as that user
    /// can open it later. Errors are ignored, because some containers do not let root do this.
    /// src/storage/disk/node-disk.ts does the same for all other files.
    fn keep_owner(&self, file: &File) -> io::Result<()> {
        let directory = self.directory.metadata()?;
        if file.metadata()?.uid() == 0 && (directory.uid(), directory.gid()) != (0, 0) {
            drop(fchown(file, Some(directory.uid()), Some(directory.gid())));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{direct_file, require};

    fn zeroed(name: &str, directory: PathBuf) -> ZeroedFile {
        ZeroedFile { directory, temporary_name: format!("tmp-{name}"), name: name.into(), size: 2_560 * 1024 }
    }

    #[test]
    fn the_file_has_its_final_name_and_only_zeros() {
        let directory = std::env::temp_dir();
        let wanted = zeroed(&format!("native-aio-{}-zeroed", std::process::id()), directory.clone());
        let (probe, _) = direct_file("probe");
        let opened = OpenOptions::new().write(true).custom_flags(libc::O_DIRECT).open(&probe);
        remove_file(probe).unwrap();
        require("direct I/O", opened);
        wanted.create().unwrap();
        let bytes = std::fs::read(directory.join(&wanted.name)).unwrap();
        assert_eq!(bytes.len() as u64, wanted.size);
        assert!(bytes.iter().all(|&byte| byte == 0));
        assert!(!directory.join(&wanted.temporary_name).exists());
        remove_file(directory.join(&wanted.name)).unwrap();
    }

    #[test]
    fn a_missing_directory_is_an_error() {
        let directory = std::env::temp_dir().join("native-aio-absent");
        assert_eq!(zeroed("file", directory).create().unwrap_err().raw_os_error(), Some(libc::ENOENT));
    }
}
