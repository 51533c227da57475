//! The executable and the shared libraries of this process, as the dynamic linker sees them.

use std::ffi::{c_char, c_int, c_void, CStr, CString};
use std::ops::Range;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicPtr, Ordering};

pub type Address = *mut c_void;
type Dlopen = unsafe extern "C" fn(*const c_char, c_int) -> Address;

pub struct Library {
    /// The path from which it was loaded.
    pub name: CString,
    segments: Vec<Range<usize>>,
}

/// Returns the C library's `dlopen`. The plain name would lead to the one in preload.rs.
pub fn system_dlopen() -> Dlopen {
    static FUNCTION: AtomicPtr<c_void> = AtomicPtr::new(null_mut());
    // SAFETY: the C library has this function, with this signature.
    unsafe {
        if FUNCTION.load(Ordering::Relaxed).is_null() {
            FUNCTION.store(libc::dlsym(libc::RTLD_NEXT, c"dlopen".as_ptr()), Ordering::Relaxed);
        }
        std::mem::transmute::<Address, Dlopen>(FUNCTION.load(Ordering::Relaxed))
    }
}

/// Calls `visit` for each library until it returns false.
fn visit_each<F: FnMut(&libc::dl_phdr_info) -> bool>(mut visit: F) {
    unsafe extern "C" fn call<F>(info: *mut libc::dl_phdr_info, _: usize, visit: Address) -> c_int
    where
        F: FnMut(&libc::dl_phdr_info) -> bool,
    {
        c_int::from(!(*visit.cast::<F>())(&*info))
    }
    // SAFETY: `visit` outlives the call.
    unsafe { libc::dl_iterate_phdr(Some(call::<F>), (&raw mut visit).cast()) };
}

/// Returns the libraries in the order in which they were loaded.
pub fn all() -> Vec<Library> {
    let mut libraries = Vec::new();
    visit_each(|info| {
        // SAFETY: the dynamic linker provides a C string, and this many headers.
        let (name, headers) = unsafe {
            (
                CStr::from_ptr(info.dlpi_name),
                std::slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()),
            )
        };
        let segments = headers.iter().filter(|header| header.p_type == libc::PT_LOAD).map(|header| {
            let start = info.dlpi_addr.wrapping_add(header.p_vaddr) as usize;
            start..start + header.p_memsz as usize
        });
        libraries.push(Library { name: name.to_owned(), segments: segments.collect() });
        true
    });
    libraries
}

/// Returns a number that changes whenever a library is unloaded.
pub fn unload_count() -> u64 {
    let mut count = 0;
    visit_each(|info| {
        count = info.dlpi_subs;
        false
    });
    count
}

pub fn containing(address: Address) -> Option<Library> {
    all().into_iter().find(|library| library.contains(address))
}

/// Returns the library that this code belongs to.
pub fn own() -> Option<Library> {
    containing(own as Address)
}

impl Library {
    pub fn contains(&self, address: Address) -> bool {
        self.segments.iter().any(|segment| segment.contains(&(address as usize)))
    }

    /// Looks for a symbol in this library and then in its dependencies.
    pub fn symbol(&self, name: &CStr) -> Option<Address> {
        // SAFETY: the handle is open.
        self.with_handle(|handle| unsafe { libc::dlsym(handle, name.as_ptr()) }).filter(|at| !at.is_null())
    }

    fn with_handle<T>(&self, work: impl FnOnce(Address) -> T) -> Option<T> {
        // SAFETY: nothing new is loaded, and the handle is not used after it has been closed.
        unsafe {
            let handle = system_dlopen()(self.name.as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD);
            (!handle.is_null()).then(|| (work(handle), libc::dlclose(handle)).0)
        }
    }

    /// Returns the directories in which `dlopen` looks when this library calls it.
    #[cfg(target_env = "gnu")]
    pub fn search_path(&self) -> Vec<CString> {
        /// `Dl_serpath` and `Dl_serinfo` in dlinfo(3).
        #[repr(C)]
        struct Directory(*const c_char, u32);
        #[repr(C)]
        struct Info {
            bytes: usize,
            count: u32,
            directories: [Directory; 0],
        }
        // SAFETY: the buffer has the size that the first call asks for, and the alignment of `Info`.
        let read = |handle| unsafe {
            let mut size = Info { bytes: 0, count: 0, directories: [] };
            (libc::dlinfo(handle, libc::RTLD_DI_SERINFOSIZE, (&raw mut size).cast()) == 0).then_some(())?;
            let mut buffer = vec![0usize; size.bytes.max(size_of::<Info>())];
            let info = buffer.as_mut_ptr().cast::<Info>();
            info.write(size);
            (libc::dlinfo(handle, libc::RTLD_DI_SERINFO, info.cast()) == 0).then_some(())?;
            let first = (&raw const (*info).directories).cast::<Directory>();
            Some((0..(*info).count as usize).map(|at| CStr::from_ptr((*first.add(at)).0).into()).collect())
        };
        self.with_handle(read).flatten().unwrap_or_default()
    }

    /// With musl, the search does not depend on the caller.
    #[cfg(not(target_env = "gnu"))]
    pub fn search_path(&self) -> Vec<CString> {
        Vec::new()
    }
}
