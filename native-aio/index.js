'use strict';

/**
 * Loads the addon. First it looks for the file that build.mjs puts beside this one, then for the npm package with a prebuilt addon
 * (npm/*). Never throws: when there is no addon, `reason` says why.
 */

const { readFileSync } = require('node:fs');
const { join } = require('node:path');
const { version } = require('./package.json');

/** The C library that this process has mapped. A report of Node.js names it too, and takes ten times as long. */
function usesMusl() {
  try {
    return readFileSync('/proc/self/maps', 'latin1').includes('/ld-musl-');
  } catch {
    return process.report.getReport().header.glibcVersionRuntime === undefined;
  }
}

function load() {
  if (process.env.NATIVE_AIO === 'off') return { reason: 'switched off by NATIVE_AIO=off' };
  if (process.platform !== 'linux') return { reason: `the addon needs Linux, and this is ${process.platform}` };
  const platform = `linux-${process.arch}-${usesMusl() ? 'musl' : 'gnu'}`;
  const problems = [];
  const file = `native-aio.${platform}.node`;
  for (const path of [`./${file}`, `./npm/${platform}/${file}`, `@dqlited/native-aio-${platform}`]) {
    try {
      const addon = require(path);
      if (addon.version() === version) return { addon };
      problems.push(`${path} is version ${addon.version()}, not ${version}`);
    } catch (error) {
      if (error.code !== 'MODULE_NOT_FOUND') problems.push(error.message);
    }
  }
  const state = problems.length === 0 ? 'is not built' : `cannot be loaded (${problems.join('; ')})`;
  const command = `node ${join(__dirname, 'build.mjs')}`;
  return {
    // The setup loads this module to learn whether a build is needed, and only then sets the variable.
    get reason() {
      if (process.env.NATIVE_AIO === 'building') return 'the addon for io_uring is being built, and the next start will use it';
      return `the addon for io_uring ${state}: run "${command}", which needs cargo, and start the server again`;
    },
  };
}

module.exports = load();
