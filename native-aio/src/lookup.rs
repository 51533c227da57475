//! Name lookups, each on a thread of its own. Node.js runs only two at a time, and waits for them at exit.

use napi_derive::napi;
use std::ffi::{CStr, CString};
use std::io::{self, Write};
use std::os::fd::IntoRawFd;
use std::os::unix::net::UnixStream;
use std::ptr::{null, null_mut};

/// Starts `getaddrinfo` for `host`. Returns a negative errno, or a socket that the caller must close. The
/// socket delivers the IP addresses, separated by spaces, or else `ENOTFOUND` or `EAI_AGAIN`, and then ends.
#[napi]
pub fn start_lookup(host: String) -> i32 {
    start(host).unwrap_or_else(|error| -error.raw_os_error().unwrap_or(libc::EINVAL))
}

fn start(host: String) -> io::Result<i32> {
    let host = CString::new(host)?;
    // The thread shares only this socket with JavaScript, so it may outlive the thread that started it.
    let (reader, mut writer) = UnixStream::pair()?;
    std::thread::Builder::new()
        .name("lookup".into())
        .spawn(move || writer.write_all(answer(&host).as_bytes()))?;
    Ok(reader.into_raw_fd())
}

fn answer(host: &CStr) -> String {
    // SAFETY: all fields are integers or pointers, for which zero is valid.
    let mut hints: libc::addrinfo = unsafe { std::mem::zeroed() };
    hints.ai_flags = libc::AI_ADDRCONFIG;
    hints.ai_socktype = libc::SOCK_STREAM;
    let mut list = null_mut();
    // SAFETY: all pointers are valid during the call.
    match unsafe { libc::getaddrinfo(host.as_ptr(), null(), &hints, &mut list) } {
        0 => {}
        libc::EAI_NONAME | libc::EAI_NODATA => return "ENOTFOUND".into(),
        _ => return "EAI_AGAIN".into(),
    }
    // SAFETY: the entries are valid until the list is freed.
    let entries = std::iter::successors(unsafe { list.as_ref() }, |entry| unsafe { entry.ai_next.as_ref() });
    let addresses: Vec<String> = entries.filter_map(numeric_host).collect();
    // SAFETY: the list came from `getaddrinfo`, and nothing refers to it any more.
    unsafe { libc::freeaddrinfo(list) };
    addresses.join(" ")
}

fn numeric_host(entry: &libc::addrinfo) -> Option<String> {
    // Room for an IPv6 address and the name of an interface.
    let mut text = [0; 64];
    let (to, size) = (text.as_mut_ptr(), text.len() as libc::socklen_t);
    // SAFETY: the address has the given length, and on success `text` holds a terminated string.
    unsafe {
        let result =
            libc::getnameinfo(entry.ai_addr, entry.ai_addrlen, to, size, null_mut(), 0, libc::NI_NUMERICHOST);
        (result == 0).then(|| CStr::from_ptr(to).to_string_lossy().into_owned())
    }
}
