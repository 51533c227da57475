//! Messages to `dqlited run`, which prints them or draws conclusions. See src/run/mistake-monitor.ts.

use std::io::Write;
use std::os::unix::net::UnixDatagram;
use std::sync::atomic::{AtomicU32, Ordering};

use crate::settings;

/// One unmapped database is enough to raise suspicion, so a process mentions only its first few.
const MAX_UNMAPPED_REPORTS: u32 = 4;

/// Explains an error, because a VFS can give SQLite only a result code. Many servers discard their own
/// stderr, so that is the second choice.
pub fn warn(message: &str) {
    if !send("warning", message) {
        let _ = std::io::stderr().write_all(format!("dqlited: {message}\n").as_bytes());
    }
}

/// The process has opened a database that is not mapped.
pub fn unmapped(path: &[u8]) {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    if COUNT.load(Ordering::Relaxed) < MAX_UNMAPPED_REPORTS {
        COUNT.fetch_add(1, Ordering::Relaxed);
        send("unmapped", &String::from_utf8_lossy(path));
    }
}

/// The process has read a placeholder only to find out its file type.
pub fn probed(file: usize) {
    send("probed", &file.to_string());
}

fn send(kind: &str, text: &str) -> bool {
    let (Some(settings), Ok(socket)) = (settings::get(), UnixDatagram::unbound()) else { return false };
    let (message, inbox) = (format!("{kind}\n{text}"), settings.socket.with_file_name("report"));
    socket.set_nonblocking(true).and_then(|()| socket.send_to(message.as_bytes(), inbox)).is_ok()
}
