//! The descendants of this process: the program, and everything that it has started.

use std::collections::HashMap;
use std::ffi::c_int;
use std::fs;
use std::time::Duration;

use libc::pid_t;

/// The pause between two rounds of `kill_all`.
const ROUND: Duration = Duration::from_millis(2);

struct Status {
    parent: pid_t,
    user: libc::uid_t,
    is_zombie: bool,
    is_stopped: bool,
}

/// Reads proc_pid_status(5). The name of a process need not be UTF-8.
fn status_of(id: pid_t) -> Option<Status> {
    let bytes = fs::read(format!("/proc/{id}/status")).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let field = |name, at| text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().nth(at);
    Some(Status {
        parent: field("PPid:", 0)?.parse().ok()?,
        user: field("Uid:", 1)?.parse().ok()?,
        is_zombie: field("State:", 0)? == "Z" && field("Threads:", 0)? == "1",
        is_stopped: field("State:", 0)? == "T",
    })
}

/// Returns `None` if /proc is missing, or shows the ids of another PID namespace.
fn own_id() -> Option<pid_t> {
    let id = std::process::id();
    (fs::read_link("/proc/self").ok()?.to_str()? == id.to_string()).then_some(id as pid_t)
}

/// Returns true if the peer of a socket is a descendant, or runs as the same user as `dqlited run`.
pub fn includes(peer: &libc::ucred) -> bool {
    // SAFETY: the call has no arguments.
    if peer.uid == unsafe { libc::geteuid() } {
        return true;
    }
    // Comparing the user guards against a peer that has exited, and whose id has been reused.
    let status = status_of(peer.pid).filter(|status| status.user == peer.uid);
    let mut ancestors = std::iter::successors(status, |status| status_of(status.parent));
    own_id().is_some_and(|own| ancestors.any(|status| status.parent == own))
}

/// Signals every descendant, parents first. Returns true if any of them was alive and accepted the signal.
pub fn signal_all(signal: c_int) -> bool {
    let mut children: HashMap<pid_t, Vec<(pid_t, bool)>> = HashMap::new();
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    for id in entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()) {
        if let Some(status) = status_of(id) {
            children.entry(status.parent).or_default().push((id, status.is_zombie));
        }
    }
    let mut has_signaled = false;
    let mut parents = Vec::from_iter(own_id());
    while let Some(parent) = parents.pop() {
        for (id, is_zombie) in children.remove(&parent).unwrap_or_default() {
            // SAFETY: the call takes only integers.
            has_signaled |= !is_zombie && unsafe { libc::kill(id, signal) } == 0;
            parents.push(id);
        }
    }
    has_signaled
}

/// Continues a process if it is stopped.
pub fn resume(id: pid_t) {
    if status_of(id).is_some_and(|status| status.is_stopped) {
        // SAFETY: the call takes only integers.
        unsafe { libc::kill(id, libc::SIGCONT) };
    }
}

/// Returns when the descendants have exited by themselves.
pub fn outlive() {
    // SAFETY: the status is optional.
    while unsafe { libc::wait(std::ptr::null_mut()) } > 0 {}
}

/// Returns true if no descendant is left. A subreaper without children has none, whatever /proc shows.
pub fn is_empty() -> bool {
    // SAFETY: the status is optional.
    unsafe { libc::waitpid(-1, std::ptr::null_mut(), libc::WNOHANG) < 0 }
}

/// Kills the descendants, and returns when they are gone, except for those that we may not signal.
pub fn kill_all() {
    while !is_empty() {
        // A process may fork and exit during a round, so only a round in which nothing happens is the last.
        let mut is_changing = signal_all(libc::SIGKILL);
        // SAFETY: the status is optional.
        while unsafe { libc::waitpid(-1, std::ptr::null_mut(), libc::WNOHANG) } > 0 {
            is_changing = true;
        }
        if !is_changing {
            return;
        }
        std::thread::sleep(ROUND);
    }
}
