//! Exposes a Rust type to SQLite as an open file.

use std::ffi::{c_int, c_void};
use std::slice;

use crate::cache::PAGE_BYTES;
use crate::sqlite::{self, File, IoMethods, Result};

/// The methods of `sqlite3_io_methods`. SQLite never calls them concurrently for the same file.
pub trait OpenFile: Sized {
    /// Returns the number of bytes read, which is short only at the end of the file.
    fn read(&mut self, target: &mut [u8], offset: u64) -> Result<usize>;
    fn write(&mut self, source: &[u8], offset: u64) -> Result;
    fn truncate(&mut self, size: u64) -> Result;
    fn size(&mut self) -> Result<u64>;
    fn lock(&mut self, _level: c_int) -> Result {
        Ok(())
    }
    /// Runs after `lock` has succeeded. The file is not borrowed, so SQLite may call its methods meanwhile.
    unsafe fn locked(_this: *const Self, _level: c_int) {}
    fn unlock(&mut self, _level: c_int) {}
    unsafe fn control(&mut self, _operation: c_int, _argument: *mut c_void) -> Result {
        Err(sqlite::NOTFOUND)
    }
    fn close(self) {}
}

/// Initializes the `sqlite3_file` that SQLite has allocated.
pub unsafe fn attach<F: OpenFile>(file: *mut File, state: F) {
    let methods: &'static IoMethods = &IoMethods {
        version: 1,
        close: close::<F>,
        read: read::<F>,
        write: write::<F>,
        truncate: truncate::<F>,
        sync,
        file_size: file_size::<F>,
        lock: lock::<F>,
        unlock: unlock::<F>,
        check_reserved_lock,
        file_control: file_control::<F>,
        sector_size,
        device_characteristics,
    };
    file.write(File { methods, state: Box::into_raw(Box::new(state)).cast() });
}

unsafe fn state<'a, F>(file: *mut File) -> &'a mut F {
    &mut *(*file).state.cast()
}

fn code_of(result: Result) -> c_int {
    result.err().unwrap_or(sqlite::OK)
}

unsafe extern "C" fn close<F: OpenFile>(file: *mut File) -> c_int {
    Box::<F>::from_raw((*file).state.cast()).close();
    sqlite::OK
}

unsafe extern "C" fn read<F: OpenFile>(
    file: *mut File,
    target: *mut u8,
    length: c_int,
    offset: i64,
) -> c_int {
    // SQLite requires zeros after a short read, and Rust requires initialized memory.
    target.write_bytes(0, length as usize);
    match state::<F>(file).read(slice::from_raw_parts_mut(target, length as usize), offset as u64) {
        Ok(count) if count == length as usize => sqlite::OK,
        Ok(_) => sqlite::IOERR_SHORT_READ,
        Err(code) => code,
    }
}

unsafe extern "C" fn write<F: OpenFile>(
    file: *mut File,
    source: *const u8,
    length: c_int,
    offset: i64,
) -> c_int {
    code_of(state::<F>(file).write(slice::from_raw_parts(source, length as usize), offset as u64))
}

unsafe extern "C" fn truncate<F: OpenFile>(file: *mut File, size: i64) -> c_int {
    code_of(state::<F>(file).truncate(size as u64))
}

unsafe extern "C" fn sync(_file: *mut File, _flags: c_int) -> c_int {
    sqlite::OK
}

unsafe extern "C" fn file_size<F: OpenFile>(file: *mut File, size: *mut i64) -> c_int {
    code_of(state::<F>(file).size().map(|bytes| *size = bytes as i64))
}

unsafe extern "C" fn lock<F: OpenFile>(file: *mut File, level: c_int) -> c_int {
    code_of(state::<F>(file).lock(level).map(|()| F::locked((*file).state.cast(), level)))
}

unsafe extern "C" fn unlock<F: OpenFile>(file: *mut File, level: c_int) -> c_int {
    state::<F>(file).unlock(level);
    sqlite::OK
}

unsafe extern "C" fn check_reserved_lock(_file: *mut File, result: *mut c_int) -> c_int {
    *result = 0;
    sqlite::OK
}

unsafe extern "C" fn file_control<F: OpenFile>(
    file: *mut File,
    operation: c_int,
    argument: *mut c_void,
) -> c_int {
    code_of(state::<F>(file).control(operation, argument))
}

unsafe extern "C" fn sector_size(_file: *mut File) -> c_int {
    PAGE_BYTES as c_int
}

unsafe extern "C" fn device_characteristics(_file: *mut File) -> c_int {
    sqlite::IOCAP_SAFE_APPEND | sqlite::IOCAP_SEQUENTIAL | sqlite::IOCAP_POWERSAFE_OVERWRITE
}
