//! The links of closed connections, which are kept with their caches because Django and PHP open a
//! connection for every request.

use std::sync::{Mutex, PoisonError};

use crate::link::Link;
use crate::process;

const MAX_LINKS: usize = 8;

/// Oldest first.
static LINKS: Mutex<Vec<Link>> = Mutex::new(Vec::new());

/// `change` must not drop a link, because closing one would wait for the same lock.
fn with_links<T>(change: impl FnOnce(&mut Vec<Link>) -> T) -> T {
    process::between_forks(|| change(&mut LINKS.lock().unwrap_or_else(PoisonError::into_inner)))
}

/// Returns the most recently used link to a mapped file.
pub fn take(file: usize) -> Option<Link> {
    with_links(|links| links.iter().rposition(|link| link.file == file).map(|at| links.remove(at)))
}

pub fn keep(link: Link) {
    let _evicted = with_links(|links| {
        links.push(link);
        (links.len() > MAX_LINKS).then(|| links.remove(0))
    });
}
