// Plan: long

import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { noFullEngine } from '../../support/engines.ts';
import { root } from '../docs/page.ts';
import { command } from './machine.ts';

t.setTimeout(300_000);

t.test('the Debian package has the notices of the Rust crates and of Node.js', async (t) => {
  const directory = await temporaryDirectory(t);
  // Compressing a real Node.js would take most of the time.
  const node = join(directory, 'bin/node');
  cpSync('/bin/true', node);
  writeFileSync(join(directory, 'LICENSE'), 'the license of Node.js');
  const built = await command(join(root, 'scripts/deb.mjs'), '--out', directory, '--node', node);
  await command('dpkg-deb', '--extract', built.trim(), directory);
  const notices = readFileSync(join(directory, 'usr/share/doc/dqlited/copyright'), 'utf8');
  for (const name of ['io-uring', 'libloading', 'napi-sys', 'the license of Node.js']) {
    t.ok(notices.includes(name), name);
  }
  // The Debian package takes its files from the npm package, which is thereby checked too.
  await t.test('and the engine sqlite-full with its notices', { skip: noFullEngine }, async (t) => {
    const engineIn = (home: string) => readFileSync(join(home, 'sqlite-full/sqlite-full.wasm'));
    t.ok(engineIn(join(directory, 'usr/lib/dqlited')).equals(engineIn(root)));
    t.match(notices, /The engine sqlite-full.*sqlite-vec.*wasi-libc/s);
  });
});
