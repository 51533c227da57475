//! The SQLite extension of `dqlited run`: a VFS that reads the pages of mapped files from the cluster and
//! commits to it. It talks only to `dqlited run`, over a Unix socket. See docs/design/own-sqlite.md.

mod access;
mod ancillary;
mod cache;
mod contention;
mod database;
mod file;
mod header;
mod hooks;
mod idle_links;
mod journal;
mod libraries;
mod link;
mod pragmas;
mod preload;
mod process;
mod report;
mod settings;
mod spool;
mod sqlite;
mod trust;
mod vacuum;
mod vfs;

use std::ffi::{c_char, c_int, c_void};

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
    match preload::api_in(routines).map_or(sqlite::ERROR, |api| vfs::register(api)) {
        sqlite::OK => sqlite::OK_LOAD_PERMANENTLY,
        code => code,
    }
}

#[used]
#[link_section = ".init_array"]
static ON_LOAD: unsafe extern "C" fn() = preload::on_load;
