//! A socket to `dqlited run`, and the pages that have come through it. The other end, and a description of
//! the messages, are in src/run/extension-link.ts.

use std::ffi::c_int;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

use crate::access::{self, Rights};
use crate::cache::{Cache, Page, PAGE_BYTES};
use crate::process::PrivateFile;
use crate::report;
use crate::settings::Settings;
use crate::sqlite::{self, Result};
use crate::trust::{self, Trust};

const PROTOCOL_VERSION: u32 = 1;
const MAX_PAGES_PER_MESSAGE: u32 = 64;

/// A transaction that is reading or writing says so this often. That keeps it alive even if `dqlited run`
/// cannot see the process, or has stopped vouching for it.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(250);

/// The bits in the second argument of `Operation::Commit`.
const FIRST_PART: u32 = 1;
const LAST_PART: u32 = 2;

/// Set in the second word of the reply to `Begin` or `Commit` if the snapshot may be used again.
const OFFERS_TRUST: u32 = 1 << 8;

#[derive(Clone, Copy, PartialEq)]
enum Operation {
    Open = 1,
    Begin,
    Read,
    Lock,
    Queue,
    Unlock,
    Commit,
    End,
    KeepAlive,
    Trust,
}

struct Reply {
    a: u32,
    b: u32,
    payload: Vec<u8>,
}

/// How a new snapshot differs from the previous one.
#[derive(PartialEq)]
pub enum Change {
    Nothing,
    Pages,
    PagesAndSchema,
}

pub struct Link {
    /// The index of the mapped file.
    pub file: usize,
    /// The size of the snapshot.
    pub page_count: u32,
    /// The rights that the process had when it connected.
    pub rights: Rights,
    settings: &'static Settings,
    socket: Option<PrivateFile>,
    /// The inode of the PID namespace of the process that connected, or 0 if it is unknown.
    pid_namespace: u32,
    cache: Cache,
    trust: Trust,
    last_sent: Instant,
    /// The first page after the previous read, and the length of that read.
    read_ahead: (u32, u32),
}

impl Link {
    pub fn open(settings: &'static Settings, file: usize) -> Result<Self> {
        let cache = Cache::new(settings.cache_bytes);
        let mut link = Self {
            file,
            page_count: 0,
            rights: Rights::None,
            settings,
            socket: None,
            pid_namespace: 0,
            cache,
            trust: Trust::default(),
            last_sent: Instant::now(),
            read_ahead: (0, 0),
        };
        link.connect()?;
        Ok(link)
    }

    pub fn is_connected(&self) -> bool {
        self.socket.as_ref().is_some_and(PrivateFile::is_open)
    }

    /// Starts a transaction on the newest committed version.
    pub fn begin(&mut self) -> Result<Change> {
        if !self.is_connected() {
            self.connect()?;
        }
        if self.trust.begin() {
            return Ok(Change::Nothing);
        }
        let Reply { a: page_count, b: flags, payload } = self.call(Operation::Begin, 0, 0, &[])?;
        let invalid = flags & !OFFERS_TRUST;
        let count = words(&payload).next().ok_or(sqlite::CANTOPEN)? as usize;
        let (changed, contents) = payload[4..].split_at_checked(4 * count).ok_or(sqlite::CANTOPEN)?;
        if invalid > 0 {
            self.cache.clear();
        }
        self.page_count = page_count;
        let mut contents = contents.as_chunks().0.iter();
        for number in words(changed) {
            match contents.next() {
                Some(content) => self.cache.insert(number, content),
                None => self.cache.remove(number),
            }
        }
        self.take_trust(flags);
        Ok(match (invalid, count) {
            (0, 0) => Change::Nothing,
            (0 | 1, _) => Change::Pages,
            _ => Change::PagesAndSchema,
        })
    }

    /// Reads a page of the snapshot. The read-ahead grows while the misses are sequential.
    pub fn read(&mut self, number: u32, target: &mut Page) -> Result {
        if let Some(content) = self.cache.get(number) {
            *target = *content;
            return Ok(());
        }
        let (next, previous) = self.read_ahead;
        let wanted = if (next..=next + previous).contains(&number) { 2 * previous } else { 1 };
        let count = wanted.clamp(1, MAX_PAGES_PER_MESSAGE).min(self.page_count - number + 1);
        let Reply { payload, .. } = self.call(Operation::Read, number, count, &[])?;
        self.read_ahead = (number + count, count);
        for (number, content) in (number..).zip(payload.as_chunks().0) {
            self.cache.insert(number, content);
        }
        *target = *payload.first_chunk().ok_or(sqlite::CANTOPEN)?;
        Ok(())
    }

    /// Takes the write lock, which `dqlited run` keeps for as long as it sees this process running.
    pub fn lock(&mut self) -> Result {
        self.call(Operation::Lock, std::process::id(), self.pid_namespace, &[]).map(drop)
    }

    /// Waits until the lock is reserved for this link. The reservation, or the place in the queue, lasts
    /// for `hold` after the call.
    pub fn queue(&mut self, wait: Duration, hold: Duration) -> Result {
        self.call(Operation::Queue, wait.as_millis() as u32, hold.as_millis() as u32, &[]).map(drop)
    }

    /// Releases the lock, and waits for that so that another connection can take it at once.
    pub fn unlock(&mut self) {
        let _ = self.call(Operation::Unlock, 0, 0, &[]);
    }

    /// Commits the pages with these ascending numbers, whose contents `load` supplies.
    pub fn commit(
        &mut self,
        numbers: &[u32],
        page_count: u32,
        mut load: impl FnMut(u32, &mut Page) -> Result,
    ) -> Result {
        while !self.upload(numbers, &mut load)? {}
        self.page_count = page_count;
        let mut page = [0; PAGE_BYTES];
        for &number in numbers {
            match load(number, &mut page) {
                Ok(()) => self.cache.insert(number, &page),
                Err(_) => self.cache.remove(number),
            }
        }
        Ok(())
    }

    /// Ends the transaction, which must not hold the lock.
    pub fn end(&mut self) {
        // A forked child must leave the mark of its parent's transaction alone.
        if self.socket().is_ok() && !self.trust.end() {
            let _ = self.send(Operation::End, 0, 0, &[]);
        }
    }

    pub fn keep_alive(&mut self) {
        if self.last_sent.elapsed() > KEEP_ALIVE_INTERVAL {
            let _ = self.send(Operation::KeepAlive, 0, 0, &[]);
        }
    }

    /// Returns false if the leader has changed and needs the pages again.
    fn upload(&mut self, numbers: &[u32], load: &mut impl FnMut(u32, &mut Page) -> Result) -> Result<bool> {
        let parts = numbers.chunks(MAX_PAGES_PER_MESSAGE as usize);
        let last = parts.len() - 1;
        for (index, part) in parts.enumerate() {
            let mut payload: Vec<u8> = part.iter().flat_map(|number| number.to_le_bytes()).collect();
            payload.resize(part.len() * (4 + PAGE_BYTES), 0);
            for (&number, page) in part.iter().zip(payload[4 * part.len()..].as_chunks_mut().0) {
                load(number, page)?;
            }
            let flags = if index == 0 { FIRST_PART } else { 0 } | if index == last { LAST_PART } else { 0 };
            self.send(Operation::Commit, part.len() as u32, flags, &payload)?;
            let if_lost = if index == last { sqlite::OUTCOME_UNKNOWN } else { sqlite::CANTOPEN };
            let Reply { a: must_resend, b: flags, .. } = self.receive(if_lost)?;
            if must_resend != 0 {
                return Ok(false);
            }
            if index == last {
                self.take_trust(flags);
            }
        }
        Ok(true)
    }

    /// Takes up the offer in a reply's `flags`, if there is one.
    fn take_trust(&mut self, flags: u32) {
        if flags & OFFERS_TRUST == 0 || self.trust.is_unavailable {
            return;
        }
        let asked_at_ms = trust::boot_time_ms();
        if let Ok(Reply { a: slot, b: duration_ms, payload }) = self.call(Operation::Trust, 0, 0, &[]) {
            self.trust.accept(slot as usize, asked_at_ms + u64::from(duration_ms), &payload);
        }
    }

    fn connect(&mut self) -> Result {
        self.trust = Trust::default();
        self.pid_namespace = std::fs::metadata("/proc/self/ns/pid").map_or(0, |file| file.ino() as u32);
        let (stream, rights) =
            access::connect(self.settings, self.file).map_err(|error| self.lose(error, sqlite::CANTOPEN))?;
        self.rights = rights;
        self.socket = Some(PrivateFile::new(OwnedFd::from(stream).into()));
        let opened = self.call(Operation::Open, self.file as u32, PROTOCOL_VERSION, &[]);
        opened.map(drop).inspect_err(|_| self.socket = None)
    }

    /// A transaction cannot continue on a socket that has failed, or that belongs to the parent process.
    fn socket(&self) -> Result<&File> {
        self.socket.as_ref().ok_or(sqlite::CANTOPEN)?.get().ok_or(sqlite::BUSY_SNAPSHOT)
    }

    fn call(&mut self, operation: Operation, a: u32, b: u32, payload: &[u8]) -> Result<Reply> {
        self.send(operation, a, b, payload)?;
        self.receive(sqlite::CANTOPEN)
    }

    fn send(&mut self, operation: Operation, a: u32, b: u32, payload: &[u8]) -> Result {
        let header = [operation as u32, a, b, payload.len() as u32].map(u32::to_le_bytes);
        self.last_sent = Instant::now();
        send_all(self.socket()?, &[header.as_flattened(), payload].concat())
            .map_err(|error| self.lose(error, sqlite::CANTOPEN))
    }

    fn receive(&mut self, if_lost: c_int) -> Result<Reply> {
        match read_reply(self.socket()?) {
            Ok((sqlite::OK, reply)) => Ok(reply),
            Ok((code, _)) => {
                // The server may have lost the snapshot.
                self.trust.forget();
                Err(code)
            }
            Err(error) => Err(self.lose(error, if_lost)),
        }
    }

    fn lose(&mut self, error: io::Error, code: c_int) -> c_int {
        self.socket = None;
        let file = self.settings.files[self.file].display();
        report::warn(&if self.settings.socket.exists() {
            format!("{file}: cannot reach dqlited run: {error}")
        } else {
            format!("{file}: dqlited run has exited, so this process has lost access to the database: keep it in the foreground, or give it a dqlited run of its own")
        });
        code
    }
}

fn words(bytes: &[u8]) -> impl Iterator<Item = u32> + '_ {
    bytes.as_chunks().0.iter().map(|word| u32::from_le_bytes(*word))
}

/// Like `write_all`, but a closed socket does not raise SIGPIPE, which would kill most programs.
fn send_all(socket: &File, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        // SAFETY: the pointer and the length describe `bytes`.
        let sent =
            unsafe { libc::send(socket.as_raw_fd(), bytes.as_ptr().cast(), bytes.len(), libc::MSG_NOSIGNAL) };
        match usize::try_from(sent).map_err(|_| io::Error::last_os_error()) {
            Ok(count) => bytes = &bytes[count..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn read_reply(mut socket: &File) -> io::Result<(c_int, Reply)> {
    let mut header = [[0; 4]; 4];
    socket.read_exact(header.as_flattened_mut())?;
    let [code, a, b, length] = header.map(u32::from_le_bytes);
    let mut payload = vec![0; length as usize];
    socket.read_exact(&mut payload)?;
    Ok((code as c_int, Reply { a, b, payload }))
}
