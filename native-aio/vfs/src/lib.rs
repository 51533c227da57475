//! The SQLite extension of `dqlited run`: a VFS that reads the pages of mapped files from the cluster and
//! commits to it. It talks only to `dqlited run`, over a Unix socket. See docs/design/own-sqlite.md.

mod cache;
mod contention;
mod database;
mod file;
mod header;
mod journal;
mod link;
mod pragmas;
mod process;
mod settings;
mod spool;
mod sqlite;
mod vfs;

use std::ffi::{c_char, c_int, c_void};
use std::io::Write;

use sqlite::Api;

/// The entry point that `sqlite3_load_extension` calls. Outside `dqlited run` it does nothing, so that an
/// application can load the extension unconditionally.
///
/// # Safety
/// `routines` must point to SQLite's `sqlite3_api_routines`.
#[no_mangle]
pub unsafe extern "C" fn sqlite3_extension_init(
    _connection: *mut c_void,
    _error: *mut *mut c_char,
    routines: *const *mut c_void,
) -> c_int {
    match Api::from_routines(routines).map_or(sqlite::ERROR, |api| vfs::register(api)) {
        sqlite::OK => sqlite::OK_LOAD_PERMANENTLY,
        code => code,
    }
}

#[used]
#[link_section = ".init_array"]
static ON_LOAD: unsafe extern "C" fn() = on_load;

/// Registers the VFS with the shared libsqlite3. This also reads the settings, before a server such as
/// PHP-FPM clears its environment.
unsafe extern "C" fn on_load() {
    if !settings::get().is_some_and(|settings| settings.preload) {
        return;
    }
    // Interpreters load libsqlite3 late, so it is loaded for them now. That is not safe if the program
    // exports a copy of SQLite, because the library's internal calls would bind to that copy.
    let has_sqlite = !libc::dlsym(libc::RTLD_DEFAULT, c"sqlite3_vfs_register".as_ptr()).is_null();
    let flags = libc::RTLD_LAZY | libc::RTLD_LOCAL | if has_sqlite { libc::RTLD_NOLOAD } else { 0 };
    if let Some(api) = Api::from_library(libc::dlopen(c"libsqlite3.so.0".as_ptr(), flags)) {
        vfs::register(api);
    }
    // Leave no error behind for the program's first call to `dlerror`.
    libc::dlerror();
}

/// Explains an error on stderr, because a VFS can give SQLite only a result code.
fn warn(message: &str) {
    let _ = std::io::stderr().write_all(format!("dqlited: {message}\n").as_bytes());
}
