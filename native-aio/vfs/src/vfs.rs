//! The VFS, which becomes SQLite's default. It passes everything but mapped files to the previous default.

use std::ffi::{c_char, c_int, c_void, CStr, OsStr};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::access::{self, Rights};
use crate::database::Database;
use crate::journal::Journal;
use crate::link::Link;
use crate::settings::{self, Settings};
use crate::sqlite::{self, Api, File, Vfs, VFS_NAME};
use crate::{contention, file, idle_links, process, report};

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
    let (base, ours) = ((api.vfs_find)(std::ptr::null()), (api.vfs_find)(VFS_NAME.as_ptr()));
    if !ours.is_null() {
        // After `sqlite3_shutdown`, the next initialization makes SQLite's own VFS the default again.
        let is_from_here = std::ptr::fn_addr_eq((*ours).sleep, sleep as unsafe extern "C" fn(_, _) -> _);
        return if is_from_here && shim(ours).base == base {
            (api.vfs_register)(ours, 1)
        } else {
            sqlite::OK
        };
    }
    if base.is_null() || (*base).version < 2 {
        return sqlite::ERROR;
    }
    process::watch_forks();
    let vfs = Vfs {
        version: 2,
        file_bytes: (*base).file_bytes.max(size_of::<File>() as c_int),
        max_pathname: (*base).max_pathname,
        next: std::ptr::null_mut(),
        name: VFS_NAME.as_ptr(),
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
        report::warn(&format!("a symbolic link in {} has changed: restart dqlited run", alias.display()));
        true
    }

    unsafe fn link_to(&self, index: usize) -> sqlite::Result<Link> {
        // The sqlite3 shell, which is known by this VFS, reads a file's first bytes before it opens it.
        if !(self.api.vfs_find)(c"apndvfs".as_ptr()).is_null() {
            report::probed(index);
        }
        let open = || Link::open(self.settings, index);
        if !self.settings.files[index].metadata().is_ok_and(|file| file.len() == PLACEHOLDER_BYTES) {
            // A new link makes `dqlited run` restore the placeholder or refuse. Only after that can a
            // process of another user prove its rights.
            return open().or_else(|_| open());
        }
        let is_usable =
            |link: &Link| link.is_connected() && link.rights == access::rights(self.settings, index);
        idle_links::take(index).filter(is_usable).map_or_else(open, Ok)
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
    mut flags: c_int,
    out_flags: *mut c_int,
) -> c_int {
    let shim = shim(vfs);
    (*file).methods = std::ptr::null();
    let mapped = if flags & sqlite::OPEN_MAIN_DB != 0 { shim.mapped(bytes_of(name)) } else { None };
    if let Some(index) = mapped {
        let link = match shim.link_to(index) {
            Ok(link) => link,
            Err(code) => return code,
        };
        if link.rights != Rights::Write {
            flags = flags & !(sqlite::OPEN_READWRITE | sqlite::OPEN_CREATE) | sqlite::OPEN_READONLY;
        }
        file::attach(file, Database::new(shim.api, shim.settings, link));
    } else if flags & sqlite::OPEN_MAIN_DB != 0 && shim.refuses(bytes_of(name)) {
        return sqlite::CANTOPEN;
    } else if flags & sqlite::OPEN_MAIN_JOURNAL != 0 && shim.is_companion(name) {
        file::attach(file, Journal::new(shim.settings.buffer_bytes));
    } else if flags & sqlite::OPEN_WAL != 0 && shim.is_companion(name) {
        // Commits that went into a WAL would never reach the cluster.
        return sqlite::CANTOPEN;
    } else {
        let code = ((*shim.base).open)(shim.base, name, file, flags, out_flags);
        if code == sqlite::OK && flags & sqlite::OPEN_MAIN_DB != 0 && !name.is_null() {
            report::unmapped(bytes_of(name));
        }
        return code;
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
