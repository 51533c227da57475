//! The VFS, which becomes SQLite's default. It passes everything but mapped files to the previous default.

use std::ffi::{c_char, c_int, c_void, CStr, OsStr};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::database::Database;
use crate::journal::Journal;
use crate::link::Link;
use crate::settings::{self, Settings};
use crate::sqlite::{self, Api, File, Vfs};
use crate::{contention, file, process};

pub const NAME: &CStr = c"dqlited";

/// The size of the placeholder at a mapped path. See src/run/mapped-file.ts.
const PLACEHOLDER_BYTES: u64 = 1000;

/// Linux follows at most this many symbolic links in a path.
const MAX_LINKS: usize = 40;

struct Shim {
    base: *mut Vfs,
    api: Api,
    settings: &'static Settings,
}

unsafe fn shim(vfs: *mut Vfs) -> &'static Shim {
    &*(*vfs).app_data.cast()
}

/// Expands to a method that calls the same method of the underlying VFS, if that has one.
macro_rules! forward {
    ($base:ident.$method:ident($($argument:ident: $kind:ty),*) $(-> $result:ty)?) => {{
        unsafe extern "C" fn call(vfs: *mut Vfs, $($argument: $kind),*) $(-> $result)? {
            let base = shim(vfs).base;
            (*base).$method.unwrap_unchecked()(base, $($argument),*)
        }
        (*$base).$method.and(Some(call as _))
    }};
}

/// Registers the VFS with one copy of SQLite, unless it already has it.
pub unsafe fn register(api: Api) -> c_int {
    let Some(settings) = settings::get() else { return sqlite::OK };
    if !(api.vfs_find)(NAME.as_ptr()).is_null() {
        return sqlite::OK;
    }
    let base = (api.vfs_find)(std::ptr::null());
    if base.is_null() || (*base).version < 2 {
        return sqlite::ERROR;
    }
    process::watch_forks();
    let vfs = Vfs {
        version: 2,
        file_bytes: (*base).file_bytes.max(size_of::<File>() as c_int),
        max_pathname: (*base).max_pathname,
        next: std::ptr::null_mut(),
        name: NAME.as_ptr(),
        app_data: Box::into_raw(Box::new(Shim { base, api, settings })).cast(),
        open,
        delete,
        access,
        sleep,
        full_pathname: forward!(base.full_pathname(path: *const c_char, n: c_int, out: *mut c_char) -> c_int),
        dl_open: forward!(base.dl_open(path: *const c_char) -> *mut c_void),
        dl_error: forward!(base.dl_error(n: c_int, out: *mut c_char)),
        dl_sym: forward!(base.dl_sym(library: *mut c_void, name: *const c_char) -> *mut c_void),
        dl_close: forward!(base.dl_close(library: *mut c_void)),
        randomness: forward!(base.randomness(n: c_int, out: *mut c_char) -> c_int),
        current_time: forward!(base.current_time(out: *mut f64) -> c_int),
        get_last_error: forward!(base.get_last_error(n: c_int, out: *mut c_char) -> c_int),
        current_time_int64: forward!(base.current_time_int64(out: *mut i64) -> c_int),
    };
    (api.vfs_register)(Box::into_raw(Box::new(vfs)), 1)
}

impl Shim {
    /// Returns the index of the mapped file at `name`.
    fn mapped(&self, name: &[u8]) -> Option<usize> {
        let files = &self.settings.files;
        let path = Path::new(OsStr::from_bytes(name));
        files.iter().position(|file| file == path).or_else(|| {
            // Older versions of SQLite resolve a symbolic link only in the last component.
            let last = path.file_name().filter(|last| files.iter().any(|file| file.ends_with(last)))?;
            let resolved = path.parent()?.canonicalize().ok()?.join(last);
            files.iter().position(|file| *file == resolved)
        })
    }

    /// Returns true for the journal or the WAL of a mapped file, neither of which exists on disk.
    unsafe fn is_companion(&self, name: *const c_char) -> bool {
        let name = bytes_of(name);
        let database = name.strip_suffix(b"-journal").or_else(|| name.strip_suffix(b"-wal"));
        database.is_some_and(|database| self.mapped(database).is_some())
    }

    /// Refuses an unmapped database that a mapped path has come to lead to, because a symbolic link has
    /// changed. The application would take that local file for the database in the cluster.
    fn refuses(&self, name: &[u8]) -> bool {
        let path = Path::new(OsStr::from_bytes(name));
        let leads_here =
            |alias: &&PathBuf| destination(alias).is_some_and(|end| Some(end) == destination(path));
        let Some(alias) = self.settings.aliases.iter().find(leads_here) else { return false };
        crate::warn(&format!("a symbolic link in {} has changed: restart dqlited run", alias.display()));
        true
    }

    fn open_database(&self, index: usize) -> sqlite::Result<Database> {
        // If the placeholder has been disturbed, a new link makes `dqlited run` restore it or refuse.
        let is_intact =
            self.settings.files[index].metadata().is_ok_and(|file| file.len() == PLACEHOLDER_BYTES);
        let idle = if is_intact { process::take_idle_link(index) } else { None };
        let link = idle.filter(Link::is_connected).map_or_else(|| Link::open(self.settings, index), Ok)?;
        Ok(Database::new(self.api, self.settings, link))
    }
}

/// Resolves the symbolic links in a path whose last component may not exist yet.
fn destination(path: &Path) -> Option<PathBuf> {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        let directory = path.parent()?.canonicalize().ok()?;
        let Ok(target) = path.read_link() else { return Some(directory.join(path.file_name()?)) };
        path = directory.join(target);
    }
    None
}

unsafe fn bytes_of<'a>(name: *const c_char) -> &'a [u8] {
    if name.is_null() {
        return &[];
    }
    CStr::from_ptr(name).to_bytes()
}

unsafe extern "C" fn open(
    vfs: *mut Vfs,
    name: *const c_char,
    file: *mut File,
    flags: c_int,
    out_flags: *mut c_int,
) -> c_int {
    let shim = shim(vfs);
    (*file).methods = std::ptr::null();
    let mapped = if flags & sqlite::OPEN_MAIN_DB != 0 { shim.mapped(bytes_of(name)) } else { None };
    if let Some(index) = mapped {
        match shim.open_database(index) {
            Ok(database) => file::attach(file, database),
            Err(code) => return code,
        }
    } else if flags & sqlite::OPEN_MAIN_DB != 0 && shim.refuses(bytes_of(name)) {
        return sqlite::CANTOPEN;
    } else if flags & sqlite::OPEN_MAIN_JOURNAL != 0 && shim.is_companion(name) {
        file::attach(file, Journal::new(shim.settings.buffer_bytes));
    } else if flags & sqlite::OPEN_WAL != 0 && shim.is_companion(name) {
        // Commits that went into a WAL would never reach the cluster.
        return sqlite::CANTOPEN;
    } else {
        return ((*shim.base).open)(shim.base, name, file, flags, out_flags);
    }
    if !out_flags.is_null() {
        *out_flags = flags;
    }
    sqlite::OK
}

unsafe extern "C" fn delete(vfs: *mut Vfs, name: *const c_char, sync_directory: c_int) -> c_int {
    let shim = shim(vfs);
    if shim.is_companion(name) {
        return sqlite::OK;
    }
    ((*shim.base).delete)(shim.base, name, sync_directory)
}

unsafe extern "C" fn access(vfs: *mut Vfs, name: *const c_char, flags: c_int, result: *mut c_int) -> c_int {
    let shim = shim(vfs);
    if shim.is_companion(name) {
        *result = 0;
        return sqlite::OK;
    }
    ((*shim.base).access)(shim.base, name, flags, result)
}

unsafe extern "C" fn sleep(vfs: *mut Vfs, microseconds: c_int) -> c_int {
    if contention::defer_sleep(microseconds) {
        return microseconds;
    }
    let base = shim(vfs).base;
    ((*base).sleep)(base, microseconds)
}
