/**
 * Loads a program that scripts/build/programs.mjs built in dist/js/. Without a cache, compiling
 * JavaScript takes half of the startup time, so a server saves V8's compiled code next to the
 * program and reuses it on the next start.
 */
'use strict';

const {
  existsSync,
  openSync,
  readFileSync,
  renameSync,
  unlinkSync,
  writeFileSync,
} = require('node:fs');
const { createRequire } = require('node:module');
const { basename, join } = require('node:path');
const { pathToFileURL } = require('node:url');
const { Script } = require('node:vm');
const { crc32, gunzipSync } = require('node:zlib');

/**
 * systemd provides a directory that only the server can write to. This matters because anyone who
 * can write to the cache can make the server run arbitrary code.
 */
// biome-ignore lint/style/noProcessEnv: this runs before the settings are loaded
const folder = process.env.CACHE_DIRECTORY ?? __dirname;
/** Compiled code is specific to the Node.js version and the architecture. */
const ending = `.${process.version}-${process.arch}.compiled`;

/**
 * The loaded chunks, keyed by file name. `isKept` is true if a chunk's compiled code needs no
 * saving.
 */
const parts = new Map();

/** The descriptor of a file with a copy of every chunk, and the chunks once it has been read. */
const held = { descriptor: undefined, sources: undefined };

/** Keeps every chunk loadable, even after an upgrade has removed the program's files. */
load.holdAll = () => {
  held.descriptor ??= openSync(join(__dirname, 'main.parts'));
};

/** Lets the chunks import ES modules, which a `Script` can only do experimentally. */
load.import = (url) => import(url);

/** A chunk's name contains a hash, so a file of that name is never from a different build. */
function sourceOf(file) {
  try {
    // The build output is pure ASCII.
    return readFileSync(file, 'latin1');
  } catch (error) {
    if (held.descriptor === undefined) throw error;
    held.sources ??= JSON.parse(gunzipSync(readFileSync(held.descriptor)));
    return held.sources[basename(file)];
  }
}

function load(name) {
  const known = parts.get(name);
  if (known !== undefined) return known.exports;
  const file = join(__dirname, name);
  const part = { exports: undefined, file: join(folder, name + ending), isKept: true };
  const run = process.sourceMapsEnabled && existsSync(file) ? require(file) : compile(part, file);
  part.exports = run(load, createRequire(file), pathToFileURL(file).href, __dirname, keepCompiled);
  parts.set(name, part);
  return part.exports;
}

function compile(part, file) {
  const source = sourceOf(file);
  part.sum = crc32(source);
  const cachedData = read(part);
  part.script = new Script(source, { filename: file, cachedData });
  part.isKept = cachedData !== undefined && part.script.cachedDataRejected === false;
  return part.script.runInThisContext();
}

/**
 * Reads cached code. V8 would run corrupt code without noticing, so the file starts with checksums
 * of the source and the code.
 */
function read({ file, sum }) {
  try {
    const bytes = readFileSync(file);
    const code = bytes.subarray(8);
    const isWhole = bytes.readUInt32LE(0) === sum && bytes.readUInt32LE(4) === crc32(code);
    return isWhole ? code : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Saves this thread's compiled code, unless it was loaded from the cache. The code covers every
 * function that has run so far.
 */
function keepCompiled() {
  for (const part of parts.values()) {
    if (part.isKept) continue;
    part.isKept = true;
    const code = part.script.createCachedData();
    const sums = Buffer.alloc(8);
    sums.writeUInt32LE(part.sum, 0);
    sums.writeUInt32LE(crc32(code), 4);
    const fresh = `${part.file}.${process.pid}`;
    try {
      writeFileSync(fresh, Buffer.concat([sums, code]));
      renameSync(fresh, part.file);
    } catch {
      // The directory may be read-only or the disk full, which only slows down the next start.
      if (existsSync(fresh)) unlinkSync(fresh);
    }
  }
}

module.exports = load;
