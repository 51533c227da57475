/**
 * Loads a program of dist/js/, which scripts/programs.mjs has made. Half of the time of a start went into compiling JavaScript. So a server
 * keeps the compiled code in files beside the program, and the next start takes it from there.
 */
'use strict';

const { existsSync, readFileSync, renameSync, unlinkSync, writeFileSync } = require('node:fs');
const { createRequire } = require('node:module');
const { join } = require('node:path');
const { pathToFileURL } = require('node:url');
const { Script } = require('node:vm');
const { crc32 } = require('node:zlib');

/** systemd names a directory that only the server can write. Anybody else who writes there could make the server run other code. */
// biome-ignore lint/style/noProcessEnv: there are no settings yet
const folder = process.env.CACHE_DIRECTORY ?? __dirname;
/** Other releases of Node.js compile in another way. */
const ending = `.${process.version}-${process.arch}.compiled`;

/** The parts that are loaded, by their file names. `isKept`: their compiled code came from a file. */
const parts = new Map();

function load(name) {
  const known = parts.get(name);
  if (known !== undefined) return known.exports;
  const file = join(__dirname, name);
  const part = { exports: undefined, file: join(folder, name + ending), isKept: true };
  const run = process.sourceMapsEnabled ? require(file) : compile(part, file);
  part.exports = run(load, createRequire(file), pathToFileURL(file).href, __dirname, keepCompiled);
  parts.set(name, part);
  return part.exports;
}

function compile(part, file) {
  // The build writes nothing but ASCII.
  const source = readFileSync(file, 'latin1');
  part.sum = crc32(source);
  const cachedData = read(part);
  part.script = new Script(source, { filename: file, cachedData });
  part.isKept = cachedData !== undefined && part.script.cachedDataRejected === false;
  return part.script.runInThisContext();
}

/** V8 does not notice damaged code, and would run it. So the file begins with the checksums of the source and of the code. */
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

/** Writes the compiled code of this thread to files, unless it came from them. It has all functions that have run until now. */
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
      // The server may not write there, or the disk is full. Then the next start takes longer.
      if (existsSync(fresh)) unlinkSync(fresh);
    }
  }
}

module.exports = load;
