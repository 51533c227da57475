//! Registers the VFS under LD_PRELOAD, with the SQLite that the program has chosen and not before it needs it.
//!
//! Loading libsqlite3 ourselves would override the program's RUNPATH, and registering at startup would
//! initialize SQLite before the program can configure it. We therefore export the functions that first need a
//! VFS, register it there, and continue in the function that the caller would have reached without us.
//! Callers that bypass our exports, through `dlsym` or RTLD_DEEPBIND, are served when they call `dlopen`.

use std::cell::Cell;
use std::ffi::{c_char, c_int, CStr, CString, OsStr};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::libraries::{self, system_dlopen, Address, Library};
use crate::sqlite::{self, Api};
use crate::{hooks, settings, vfs};

const LIBRARY: &CStr = c"libsqlite3.so.0";
const HAS_EXPORTS: bool = cfg!(any(target_arch = "x86_64", target_arch = "aarch64"));
/// RTLD_DEEPBIND, which PHP uses for its modules. musl does not have it.
const DEEP_BINDING: c_int = if cfg!(target_env = "gnu") { 8 } else { 0 };

/// Exports a function of up to four arguments that calls `$choose(first, second, return_address)`, and jumps
/// to the result. A jump keeps the return address, from which `dlopen` takes the search path.
macro_rules! export {
    ($name:ident, $choose:path) => {
        #[cfg(target_arch = "x86_64")]
        #[unsafe(naked)]
        #[no_mangle]
        unsafe extern "C" fn $name() {
            std::arch::naked_asm!(
                "endbr64",
                "push rdi; push rsi; push rdx; push rcx; sub rsp, 8",
                "mov rdx, [rsp + 40]",
                "call {}",
                "add rsp, 8; pop rcx; pop rdx; pop rsi; pop rdi",
                "jmp rax",
                sym $choose,
            )
        }

        #[cfg(target_arch = "aarch64")]
        #[unsafe(naked)]
        #[no_mangle]
        unsafe extern "C" fn $name() {
            std::arch::naked_asm!(
                "hint #34", // BTI C
                "stp x29, x30, [sp, #-48]!",
                "stp x0, x1, [sp, #16]",
                "stp x2, x3, [sp, #32]",
                "mov x2, x30",
                "bl {}",
                "mov x16, x0",
                "ldp x0, x1, [sp, #16]",
                "ldp x2, x3, [sp, #32]",
                "ldp x29, x30, [sp], #48",
                "br x16",
                sym $choose,
            )
        }
    };
}

/// Exports a function of SQLite. `$absent` stands in for it in a process that has no SQLite.
macro_rules! export_sqlite {
    ($name:ident, $symbol:literal, $absent:path) => {
        const _: () = {
            unsafe extern "C" fn choose(_: Address, _: Address, caller: Address) -> Address {
        thread_local!(static LATEST: Cell<Option<Binding>> = const { Cell::new(None) });
                LATEST.with(|latest| enter($symbol, caller, latest)).unwrap_or($absent as Address)
            }
            export!($name, choose);
        };
    };
}

export_sqlite!(sqlite3_open, c"sqlite3_open", open_nothing);
export_sqlite!(sqlite3_open16, c"sqlite3_open16", open_nothing);
export_sqlite!(sqlite3_open_v2, c"sqlite3_open_v2", open_nothing);
// A program that wraps the default VFS must find ours.
export_sqlite!(sqlite3_vfs_find, c"sqlite3_vfs_find", find_nothing);
export!(dlopen, choose_dlopen);

unsafe extern "C" fn open_nothing(_: Address, connection: *mut Address) -> c_int {
    *connection = std::ptr::null_mut();
    sqlite::CANTOPEN
}

extern "C" fn find_nothing() -> Address {
    std::ptr::null_mut()
}

fn is_enabled() -> bool {
    settings::get().is_some_and(|settings| settings.preload)
}

fn is_preloaded() -> bool {
    let list = std::env::var_os("LD_PRELOAD").unwrap_or_default();
    let mut entries = list.as_bytes().split(|byte| b": ".contains(byte));
    libraries::own().is_some_and(|own| entries.any(|entry| entry == own.name.as_bytes()))
}

/// Runs when the extension is loaded. It also reads the settings, before a server such as PHP-FPM clears its
/// environment.
pub unsafe extern "C" fn on_load() {
    if !is_enabled() {
        return;
    }
    // If the program has loaded us itself, it has read its variables, and may have threads.
    if is_preloaded() {
        hooks::restore();
    }
    // Our exports are never called if a SQLite precedes us in LD_PRELOAD.
    let first = libc::dlsym(libc::RTLD_DEFAULT, c"sqlite3_open".as_ptr());
    if !HAS_EXPORTS || !libraries::own().is_some_and(|own| own.contains(first)) {
        let flags = libc::RTLD_LAZY | if first.is_null() { 0 } else { libc::RTLD_NOLOAD };
        load_and_register(LIBRARY.as_ptr(), flags);
    }
    // Leave no error behind for the program's first call to `dlerror`.
    libc::dlerror();
}

/// Where a call to one of our exports continues.
#[derive(Clone, Copy)]
struct Binding {
    caller: Address,
    unload_count: u64,
    function: Address,
    api: Option<Api>,
}

unsafe fn enter(name: &CStr, caller: Address, latest: &Cell<Option<Binding>>) -> Option<Address> {
    let unload_count = libraries::unload_count();
    let known = latest.get().filter(|known| known.caller == caller && known.unload_count == unload_count);
    let binding = known.or_else(|| {
        let binding = find(name, caller).map(|function| Binding {
            caller,
            unload_count,
            function,
            api: api_at(function),
        });
        libc::dlerror();
        binding
    })?;
    latest.set(Some(binding));
    if let Some(api) = binding.api.filter(|_| is_enabled()) {
        vfs::register(api);
    }
    Some(binding.function)
}

/// Returns the function to which the dynamic linker would have bound the caller without us.
unsafe fn find(name: &CStr, caller: Address) -> Option<Address> {
    thread_local!(static LATEST: Cell<Address> = const { Cell::new(std::ptr::null_mut()) });
    let libraries = libraries::all();
    let position = |address| libraries.iter().position(|library| library.contains(address));
    let defined_by = |library: &Library| {
        let function = library.symbol(name)?;
        (position(function) == position(library.symbol(c"sqlite3_malloc")?)).then_some(function)
    };
    let global = Some(libc::dlsym(libc::RTLD_NEXT, name.as_ptr())).filter(|function| !function.is_null());
    let local = position(caller).and_then(|at| defined_by(&libraries[at]));
    // The global scope comes first, but only with the libraries that it had when the caller was loaded.
    let found = global.filter(|&function| position(function) < position(caller)).or(local).or(global);
    // An extension does not link with SQLite, and a tail call hides its origin. If the process has several
    // copies, the one that this thread has used last is the best guess.
    let found = found.or_else(|| {
        let latest = position(LATEST.get()).map(|at| &libraries[at]);
        latest.into_iter().chain(&libraries).find_map(defined_by)
    })?;
    LATEST.set(found);
    Some(found)
}

/// Returns the functions of the copy of SQLite that contains `address`.
unsafe fn api_at(address: Address) -> Option<Api> {
    let library = libraries::containing(address)?;
    Api::resolve(|name, _| library.symbol(name).filter(|&function| library.contains(function)))
}

/// Takes the functions from `sqlite3_api_routines`, a table to which SQLite only ever appends.
pub unsafe fn api_in(routines: *const Address) -> Option<Api> {
    let api = Api::resolve(|_, index| Some(*routines.add(index)).filter(|function| !function.is_null()))?;
    // The dynamic linker may have put our own export in the table.
    if libraries::own().is_some_and(|own| own.contains(api.vfs_find as Address)) {
        return api_at(api.vfs_register as Address);
    }
    Some(api)
}

unsafe extern "C" fn choose_dlopen(name: *const c_char, flags: c_int, caller: Address) -> Address {
    let bytes = if name.is_null() { &[] } else { CStr::from_ptr(name).to_bytes() };
    let is_sqlite = is_shared_sqlite(bytes);
    // The meaning of a name such as $ORIGIN depends on the caller.
    if (is_sqlite || flags & DEEP_BINDING != 0) && !bytes.contains(&b'$') && is_enabled() {
        if bytes.contains(&b'/') {
            return load_and_register as Address;
        }
        // Load what the caller is about to load. A library of that name that is already there takes precedence.
        if is_sqlite && load_and_register(name, flags | libc::RTLD_NOLOAD).is_null() {
            let path = in_run_path(bytes, caller);
            load_and_register(path.as_ref().map_or(name, |path| path.as_ptr()), flags);
        }
    }
    system_dlopen() as Address
}

fn is_shared_sqlite(path: &[u8]) -> bool {
    path.rsplit(|&byte| byte == b'/').next().is_some_and(|name| name.starts_with(b"libsqlite3.so"))
}

/// Returns the library `name` if the caller would find it in a directory that we would not search.
fn in_run_path(name: &[u8], caller: Address) -> Option<CString> {
    let path = |directory: &CString| [directory.as_bytes(), b"/", name].concat();
    let mut directories = libraries::containing(caller)?.search_path().into_iter();
    let first = directories.find(|directory| Path::new(OsStr::from_bytes(&path(directory))).exists())?;
    CString::new(path(&first))
        .ok()
        .filter(|_| libraries::own().is_some_and(|own| !own.search_path().contains(&first)))
}

/// Like `dlopen`, but registers the VFS if the library is libsqlite3 or depends on it.
unsafe extern "C" fn load_and_register(name: *const c_char, flags: c_int) -> Address {
    let handle = system_dlopen()(name, flags);
    if !handle.is_null() {
        let function = libc::dlsym(handle, c"sqlite3_vfs_register".as_ptr());
        let is_shared =
            libraries::containing(function).is_some_and(|one| is_shared_sqlite(one.name.as_bytes()));
        if let Some(api) = is_shared.then(|| api_at(function)).flatten() {
            vfs::register(api);
        }
        libc::dlerror();
    }
    handle
}
