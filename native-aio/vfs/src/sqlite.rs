//! The parts of SQLite's C interface that the VFS uses. See <https://www.sqlite.org/c3ref/vfs.html>.

use std::ffi::{c_char, c_int, c_void, CStr};
use std::mem::transmute_copy;

/// The error is an SQLite result code.
pub type Result<T = ()> = std::result::Result<T, c_int>;

pub const VFS_NAME: &CStr = c"dqlited";

pub const OK: c_int = 0;
pub const ERROR: c_int = 1;
pub const BUSY: c_int = 5;
pub const NOTFOUND: c_int = 12;
pub const FULL: c_int = 13;
pub const CANTOPEN: c_int = 14;
pub const NOTADB: c_int = 26;
pub const OK_LOAD_PERMANENTLY: c_int = 256;
pub const ABORT_ROLLBACK: c_int = 516;
pub const BUSY_SNAPSHOT: c_int = 517;
pub const IOERR_SHORT_READ: c_int = 522;
/// The extended I/O error with which dqlite reports that a commit may or may not have happened.
pub const OUTCOME_UNKNOWN: c_int = 10506;

pub const LOCK_NONE: c_int = 0;
pub const LOCK_SHARED: c_int = 1;
pub const LOCK_RESERVED: c_int = 2;
pub const LOCK_EXCLUSIVE: c_int = 4;

pub const OPEN_READONLY: c_int = 0x1;
pub const OPEN_READWRITE: c_int = 0x2;
pub const OPEN_CREATE: c_int = 0x4;
pub const OPEN_MAIN_DB: c_int = 0x100;
pub const OPEN_MAIN_JOURNAL: c_int = 0x800;
pub const OPEN_WAL: c_int = 0x80000;

pub const FCNTL_VFSNAME: c_int = 12;
pub const FCNTL_PRAGMA: c_int = 14;
pub const FCNTL_MMAP_SIZE: c_int = 18;
pub const FCNTL_SYNC: c_int = 21;
pub const FCNTL_COMMIT_PHASETWO: c_int = 22;
pub const FCNTL_PDB: c_int = 30;

pub const IOCAP_SAFE_APPEND: c_int = 0x200;
pub const IOCAP_SEQUENTIAL: c_int = 0x400;
pub const IOCAP_POWERSAFE_OVERWRITE: c_int = 0x1000;

/// `sqlite3_file`, followed by a pointer to our own state.
#[repr(C)]
pub struct File {
    pub methods: *const IoMethods,
    pub state: *mut c_void,
}

/// Version 1 of `sqlite3_io_methods`. Without the later methods, SQLite uses neither WAL nor mmap.
#[repr(C)]
pub struct IoMethods {
    pub version: c_int,
    pub close: unsafe extern "C" fn(*mut File) -> c_int,
    pub read: unsafe extern "C" fn(*mut File, *mut u8, c_int, i64) -> c_int,
    pub write: unsafe extern "C" fn(*mut File, *const u8, c_int, i64) -> c_int,
    pub truncate: unsafe extern "C" fn(*mut File, i64) -> c_int,
    pub sync: unsafe extern "C" fn(*mut File, c_int) -> c_int,
    pub file_size: unsafe extern "C" fn(*mut File, *mut i64) -> c_int,
    pub lock: unsafe extern "C" fn(*mut File, c_int) -> c_int,
    pub unlock: unsafe extern "C" fn(*mut File, c_int) -> c_int,
    pub check_reserved_lock: unsafe extern "C" fn(*mut File, *mut c_int) -> c_int,
    pub file_control: unsafe extern "C" fn(*mut File, c_int, *mut c_void) -> c_int,
    pub sector_size: unsafe extern "C" fn(*mut File) -> c_int,
    pub device_characteristics: unsafe extern "C" fn(*mut File) -> c_int,
}

/// Version 2 of `sqlite3_vfs`.
#[repr(C)]
pub struct Vfs {
    pub version: c_int,
    pub file_bytes: c_int,
    pub max_pathname: c_int,
    pub next: *mut Vfs,
    pub name: *const c_char,
    pub app_data: *mut c_void,
    pub open: unsafe extern "C" fn(*mut Vfs, *const c_char, *mut File, c_int, *mut c_int) -> c_int,
    pub delete: unsafe extern "C" fn(*mut Vfs, *const c_char, c_int) -> c_int,
    pub access: unsafe extern "C" fn(*mut Vfs, *const c_char, c_int, *mut c_int) -> c_int,
    pub full_pathname: Option<unsafe extern "C" fn(*mut Vfs, *const c_char, c_int, *mut c_char) -> c_int>,
    pub dl_open: Option<unsafe extern "C" fn(*mut Vfs, *const c_char) -> *mut c_void>,
    pub dl_error: Option<unsafe extern "C" fn(*mut Vfs, c_int, *mut c_char)>,
    pub dl_sym: Option<unsafe extern "C" fn(*mut Vfs, *mut c_void, *const c_char) -> *mut c_void>,
    pub dl_close: Option<unsafe extern "C" fn(*mut Vfs, *mut c_void)>,
    pub randomness: Option<unsafe extern "C" fn(*mut Vfs, c_int, *mut c_char) -> c_int>,
    pub sleep: unsafe extern "C" fn(*mut Vfs, c_int) -> c_int,
    pub current_time: Option<unsafe extern "C" fn(*mut Vfs, *mut f64) -> c_int>,
    pub get_last_error: Option<unsafe extern "C" fn(*mut Vfs, c_int, *mut c_char) -> c_int>,
    pub current_time_int64: Option<unsafe extern "C" fn(*mut Vfs, *mut i64) -> c_int>,
}

/// The functions of one copy of SQLite. A process may contain several.
#[derive(Clone, Copy)]
pub struct Api {
    malloc: unsafe extern "C" fn(c_int) -> *mut c_char,
    pub exec:
        unsafe extern "C" fn(*mut c_void, *const c_char, *mut c_void, *mut c_void, *mut c_void) -> c_int,
    pub next_stmt: unsafe extern "C" fn(*mut c_void, *mut c_void) -> *mut c_void,
    pub sql: unsafe extern "C" fn(*mut c_void) -> *const c_char,
    pub stmt_busy: unsafe extern "C" fn(*mut c_void) -> c_int,
    pub vfs_find: unsafe extern "C" fn(*const c_char) -> *mut Vfs,
    pub vfs_register: unsafe extern "C" fn(*mut Vfs, c_int) -> c_int,
}

impl Api {
    /// `function` gets each function's name, and its index in `sqlite3_api_routines`.
    pub unsafe fn resolve(function: impl Fn(&CStr, usize) -> Option<*mut c_void>) -> Option<Self> {
        Some(Self {
            malloc: transmute_copy(&function(c"sqlite3_malloc", 68)?),
            exec: transmute_copy(&function(c"sqlite3_exec", 55)?),
            next_stmt: transmute_copy(&function(c"sqlite3_next_stmt", 152)?),
            sql: transmute_copy(&function(c"sqlite3_sql", 153)?),
            stmt_busy: transmute_copy(&function(c"sqlite3_stmt_busy", 184)?),
            vfs_find: transmute_copy(&function(c"sqlite3_vfs_find", 141)?),
            vfs_register: transmute_copy(&function(c"sqlite3_vfs_register", 142)?),
        })
    }

    /// Returns a copy of `text` that SQLite will free.
    pub unsafe fn copy(&self, text: &CStr) -> *mut c_char {
        let length = text.count_bytes() + 1;
        let copy = (self.malloc)(length as c_int);
        if !copy.is_null() {
            copy.copy_from_nonoverlapping(text.as_ptr(), length);
        }
        copy
    }
}
