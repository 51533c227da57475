/**
 * Loads a program that scripts/build/programs.mjs built in dist/js/. Without a cache, compiling
 * JavaScript takes half of the startup time, so a program saves V8's compiled code and reuses it on
 * the next start.
 */
'use strict';

const { existsSync, openSync, readFileSync } = require('node:fs');
const { basename, join } = require('node:path');
const { pathToFileURL } = require('node:url');
const { Script } = require('node:vm');
const { crc32, gunzipSync } = require('node:zlib');
const { CodeCache } = require('./code-cache.cjs');

const folderUrl = pathToFileURL(__dirname).href;

/** The exports of the loaded chunks, keyed by file name. */
const parts = new Map();

let cache;
/** The chunks that had to be compiled. Undefined once this thread has saved them. */
let compiled = [];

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
    return readFileSync(file, 'utf8');
  } catch (error) {
    if (held.descriptor === undefined) throw error;
    held.sources ??= JSON.parse(gunzipSync(readFileSync(held.descriptor)));
    return held.sources[basename(file)];
  }
}

function load(name) {
  if (!parts.has(name)) {
    const file = `${__dirname}/${name}`;
    const run = process.sourceMapsEnabled && existsSync(file) ? require(file) : compile(name, file);
    parts.set(name, run(load, require, `${folderUrl}/${name}`, __dirname, keepCompiled));
  }
  return parts.get(name);
}

function compile(name, file) {
  const source = sourceOf(file);
  const sourceSum = crc32(source);
  const cachedData = cache.codeOf(name, sourceSum);
  const script = new Script(source, { filename: file, cachedData });
  if (script.cachedDataRejected !== false) compiled?.push({ name, script, sourceSum });
  return script.runInThisContext();
}

/** Only the first call saves, because V8's flags may change after it, and the code depends on them. */
function keepCompiled() {
  cache.add(compiled ?? []);
  compiled = undefined;
}

/**
 * Runs the program whose first chunk is `entry`, and returns its exports. Each command has a cache
 * of its own, because commands run different functions of the chunks that they share.
 */
module.exports = (entry) => {
  const command = /^[a-z]{1,20}$/.test(process.argv[2] ?? '') ? `-${process.argv[2]}` : '';
  cache ??= new CodeCache(basename(entry, '.cjs') + command);
  return load(entry);
};
