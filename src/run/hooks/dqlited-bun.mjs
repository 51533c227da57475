// Loads the extension into bun:sqlite. Every Bun process under `dqlited run` preloads this file.

import { Database } from 'bun:sqlite';
import { existsSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';

try {
  const loader = new Database(':memory:');
  // biome-ignore lint/style/noProcessEnv: this runs in the program's process
  loader.loadExtension(process.env.DQLITED_EXTENSION);
  loader.close();
} catch {
  // The program may never open a mapped file. If it does, `dqlited run` reports that.
}

// Where Bun stands in for `node`, as under `bun --bun`, the `--config=` that environment.ts adds
// makes it skip the preloads of bunfig.toml. The program must still get them.
const configs = process.execArgv.filter((word) => /^(-c|--config)(=|$)/.test(word));
const isOurConfig = configs.length === 1 && configs[0] === '--config=';
if (basename(process.argv0) === 'node' && isOurConfig && existsSync('bunfig.toml')) {
  const { preload = [] } = globalThis.Bun.TOML.parse(readFileSync('bunfig.toml', 'utf8'));
  for (const name of [preload].flat())
    await import(globalThis.Bun.resolveSync(name, process.cwd()));
}
