// Plan: long, downloads

import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import t from 'tap';
import { nodePackages } from '../suites/interop/tools.ts';
import { sampleOf, textSetting } from '../support/settings.ts';
import { required } from './application.ts';
import { launcherFor } from './launcher.ts';

const packages = required(nodePackages(join(import.meta.dirname, '../suites/interop/bun')));
const bun = join(packages, 'node_modules/.bin/bun');
const { cwd, run, start } = await launcherFor(t);
const variables = ['DO_NOT_TRACK=1', `PATH=${dirname(bun)}:${textSetting('PATH', '')}`];

const query = `import { Database } from 'bun:sqlite';
  console.log(String(new Database('app.db').query('SELECT v FROM t').get().v));`;
mkdirSync(join(cwd, 'plain'));
for (const [name, content] of Object.entries({
  'index.ts': query,
  'setup.ts': "await null; console.log('setup')",
  'other.ts': "console.log('other')",
  'bunfig.toml': 'preload = ["./setup.ts"]',
  'other.toml': 'preload = "./other.ts"',
  'early.toml': 'preload = "./early.ts"',
  'early.ts': `import { Database } from 'bun:sqlite';
    const database = new Database('app.db');
    try { database.query('SELECT v FROM t').get(); } catch {}
    await Bun.stdin.text();`,
  'package.json': JSON.stringify({ scripts: { start: 'bun run index.ts', node: 'node index.ts' } }),
  'plain/index.ts': query.replace('app.db', '../app.db'),
})) {
  writeFileSync(join(cwd, name), content);
}

const outputs = {
  'run --silent start': 'setup\n42\n',
  'index.ts': 'setup\n42\n',
  'run index.ts': 'setup\n42\n',
  '--bun run --silent node': 'setup\n42\n',
  'run --config=other.toml index.ts': 'other\n42\n',
  'run --cwd=plain index.ts': '42\n',
};

for (const [words, out] of sampleOf('BUN_COMMANDS', Object.entries(outputs), 2)) {
  t.test(`bun ${words} runs its own preloads and loads the extension`, async (t) => {
    t.has(await run([bun, ...words.split(' ')], { variables }), { code: 0, out });
  });
}

t.test('a preload that opens the database is told a remedy, which works', async (t) => {
  const words = [bun, 'run', '--config=early.toml', 'other.ts'];
  const child = start(words, { variables });
  const lines = createInterface(child.stderr);
  let remedy: string | undefined;
  lines.on('line', (line) => {
    remedy ??= /new Database\S+\)/.exec(line)?.[0];
    child.stdin.end();
  });
  await once(child, 'close');
  t.ok(remedy);
  writeFileSync(join(cwd, 'early.ts'), `${remedy}; ${query}`);
  t.has(await run(words, { variables }), { code: 0, out: '42\nother\n' });
});
