// Plan: long

import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { licenses } from '../../../scripts/packages/program-files.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { noFullEngine } from '../../support/engines.ts';
import { nightlyOnly } from '../../support/settings.ts';
import { root } from '../docs/page.ts';
import { command } from './machine.ts';

t.setTimeout(300_000);

const directory = await temporaryDirectory(t);
// Compressing a real Node.js would take most of the time.
const node = join(directory, 'bin/node');
cpSync('/bin/true', node);
writeFileSync(join(directory, 'LICENSE'), 'the license of Node.js');
const missingIn = (notices: string) =>
  ['io-uring', 'libloading', 'napi-sys', 'the license of Node.js'].filter(
    (name) => !notices.includes(name),
  );

t.test('the notices for packages cover the Rust crates and Node.js', async (t) => {
  t.strictSame(missingIn(licenses(node)), []);
});

t.test('the Debian package has these notices', nightlyOnly, async (t) => {
  const built = await command(join(root, 'scripts/deb.mjs'), '--out', directory, '--node', node);
  await command('dpkg-deb', '--extract', built.trim(), directory);
  const notices = readFileSync(join(directory, 'usr/share/doc/dqlited/copyright'), 'utf8');
  t.strictSame(missingIn(notices), []);
  // The Debian package takes its files from the npm package, which is thereby checked too.
  await t.test('and the engine sqlite-full with its notices', { skip: noFullEngine }, async (t) => {
    const engineIn = (home: string) => readFileSync(join(home, 'sqlite-full/sqlite-full.wasm'));
    t.ok(engineIn(join(directory, 'usr/lib/dqlited')).equals(engineIn(root)));
    t.match(notices, /The engine sqlite-full.*sqlite-vec.*wasi-libc/s);
  });
});
