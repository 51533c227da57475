/**
 * Stores the code that V8 has compiled for the chunks of a program. Whoever can write this code can
 * make the program run anything, so it is read only from the installation, or from a directory that
 * the effective user owns and nobody else can write.
 */
'use strict';

const fs = require('node:fs');
const { dirname, join } = require('node:path');
const { crc32 } = require('node:zlib');

const user = process.geteuid?.();
const writableByOthers = 0o022;
const sticky = 0o1000;

/** Returns the result of `work`, or undefined if it throws. A missing cache only costs time. */
function attempt(work) {
  try {
    return work();
  } catch {
    return undefined;
  }
}

/** Returns `directory` if this process can create files in it. */
function ifWritable(directory) {
  return attempt(() => fs.accessSync(directory, fs.constants.W_OK) ?? directory);
}

/**
 * Returns the real path of a directory that is the user's alone. Its ancestors count too, because
 * whoever can rename one of them can substitute another directory.
 */
function ifPrivate(directory) {
  return attempt(() => {
    const real = fs.realpathSync.native(directory);
    const own = fs.lstatSync(real);
    if (!own.isDirectory() || own.uid !== user || own.mode & writableByOthers) return undefined;
    for (let path = real; path !== dirname(path); path = dirname(path)) {
      const { mode, uid } = fs.lstatSync(dirname(path));
      if (uid !== user && uid !== 0) return undefined;
      if (mode & writableByOthers && !(mode & sticky)) return undefined;
    }
    return ifWritable(real);
  });
}

/** Not in the home directory, which for a service is often its data directory. */
function temporaryDirectory() {
  const directory = join(require('node:os').tmpdir(), `dqlited-code-${user}`);
  attempt(() => fs.mkdirSync(directory, 0o700));
  return directory;
}

/** Returns the first safe directory in which this process can save code, if there is one. */
function writableDirectory() {
  // biome-ignore lint/style/noProcessEnv: this runs before the settings are loaded
  const named = process.env.CACHE_DIRECTORY;
  return (
    (named ? ifPrivate(named) : undefined) ??
    ifWritable(__dirname) ??
    ifPrivate(temporaryDirectory())
  );
}

/** Reads a file, unless someone other than the user, root or its directory's owner can write it. */
function readTrusted(file) {
  const descriptor = fs.openSync(file, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW);
  try {
    const { mode, uid } = fs.fstatSync(descriptor);
    const isOfInstaller = () => dirname(file) === __dirname && uid === fs.statSync(__dirname).uid;
    if (mode & writableByOthers || !(uid === user || uid === 0 || isOfInstaller()))
      return undefined;
    return fs.readFileSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

/**
 * A file holds a line of JSON that lists the chunks, and then their code. Each entry has checksums
 * of the source and of the code, because V8 would run corrupt code without noticing.
 */
function decode(bytes) {
  let end = bytes.indexOf('\n') + 1;
  const listed = JSON.parse(bytes.toString('latin1', 0, end));
  const entries = new Map();
  for (const [name, sourceSum, codeSum, length] of listed) {
    entries.set(name, { sourceSum, codeSum, code: bytes.subarray(end, end + length) });
    end += length;
  }
  return entries;
}

function encode(entries) {
  const listed = [...entries].map(([name, one]) => [
    name,
    one.sourceSum,
    one.codeSum,
    one.code.length,
  ]);
  const codes = [...entries.values()].map(({ code }) => code);
  return Buffer.concat([Buffer.from(`${JSON.stringify(listed)}\n`), ...codes]);
}

/** One file of compiled code. */
class CodeCache {
  #file;
  #isWritable;
  /** Held weakly, so that a server does not keep megabytes that it has already used. */
  #entries;

  constructor(name) {
    const directory = writableDirectory();
    this.#isWritable = directory !== undefined;
    // Compiled code is specific to the Node.js version and the architecture.
    this.#file = join(
      directory ?? __dirname,
      `${name}.${process.version}-${process.arch}.compiled`,
    );
  }

  /** Returns a chunk's code, if it is whole and was compiled from a source with this checksum. */
  codeOf(name, sourceSum) {
    const entry = this.#read().get(name);
    const isUsable = entry?.sourceSum === sourceSum && entry.codeSum === crc32(entry.code);
    return isUsable ? entry.code : undefined;
  }

  /** Adds the code of `chunks`, with every function of theirs that has run so far. */
  add(chunks) {
    if (!this.#isWritable || chunks.length === 0) return;
    const entries = this.#read();
    for (const { name, script, sourceSum } of chunks) {
      const code = script.createCachedData();
      entries.set(name, { sourceSum, codeSum: crc32(code), code });
    }
    // Threads and containers share process IDs.
    const fresh = `${this.#file}.${Math.random().toString(36).slice(2)}`;
    try {
      fs.writeFileSync(fresh, encode(entries), { flag: 'wx', mode: 0o644 });
      fs.renameSync(fresh, this.#file);
    } catch {
      attempt(() => fs.unlinkSync(fresh));
    }
  }

  #read() {
    let entries = this.#entries?.deref();
    if (entries === undefined) {
      entries = attempt(() => decode(readTrusted(this.#file))) ?? new Map();
      this.#entries = new WeakRef(entries);
    }
    return entries;
  }
}

module.exports = { CodeCache };
