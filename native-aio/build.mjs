#!/usr/bin/env node
// Builds the addon with cargo, copies it to where index.js looks for it, and generates its type
// declarations in addon.d.ts. With `--check`, it writes nothing and fails if addon.d.ts is out of
// date. The SQLite extension and the supervisor in vfs/ are built and installed with the addon.
import { spawnSync } from 'node:child_process';
import {
  copyFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { notices } from './build.notices.mjs';

const here = fileURLToPath(new URL('.', import.meta.url));
const typesPath = join(here, 'addon.d.ts');
const check = process.argv.includes('--check');

function build(typesFolder) {
  // Touch the source to force a rebuild. The type definitions are only emitted during compilation,
  // which cargo skips if no file has changed.
  utimesSync(join(here, 'src/lib.rs'), new Date(), new Date());
  const cargo = spawnSync('cargo', ['build', '--release', '--locked', '--quiet'], {
    cwd: here,
    stdio: ['ignore', 'inherit', 'inherit'],
    env: { ...process.env, NAPI_TYPE_DEF_TMP_FOLDER: typesFolder },
  });
  if (cargo.status !== 0) process.exit(cargo.status ?? 1);
}

/**
 * Returns the contents of addon.d.ts, generated from the files that napi-derive wrote to
 * `typesFolder`.
 */
function printTypes(typesFolder) {
  const items = readdirSync(typesFolder)
    .flatMap((file) => readFileSync(join(typesFolder, file), 'utf8').split('\n'))
    .filter((line) => line.startsWith('{'))
    .map((line) => JSON.parse(line));
  const indented = (text) =>
    text
      .split('\n')
      .map((line) => line.trim())
      .map((line) => `  ${line.startsWith('*') ? ' ' : ''}${line}`)
      .join('\n');
  const parts = items
    .filter(({ kind }) => kind !== 'impl')
    .map((item) => {
      if (item.kind === 'fn') return `${item.js_doc}export declare ${item.def};\n`;
      const members = items.find(({ kind, name }) => kind === 'impl' && name === item.name)?.def ?? '';
      return `${item.js_doc}export declare class ${item.name} {\n${indented(members)}\n}\n`;
    });
  const text = `// Printed by build.mjs from the code in src: do not edit.\n\n${parts.join('\n')}`;
  return text.replace(/ +$/gm, '');
}

function install() {
  writeFileSync(join(here, 'LICENSES'), notices(here));
  const { glibcVersionRuntime } = process.report.getReport().header;
  const libc = glibcVersionRuntime === undefined ? 'musl' : 'gnu';
  const platform = `linux-${process.arch}-${libc}`;
  const files = {
    'libdqlited_vfs.so': `dqlited-vfs.${platform}.so`,
    'dqlited-supervisor': `dqlited-supervisor.${platform}.bin`,
    'libnative_aio.so': `native-aio.${platform}.node`,
  };
  for (const [built, name] of Object.entries(files)) {
    // Replace the file with a rename. Writing into the old file would crash the processes that use it.
    const fresh = join(here, `${name}.${process.pid}`);
    copyFileSync(join(here, 'target/release', built), fresh);
    renameSync(fresh, join(here, name));
  }
}

const typesFolder = mkdtempSync(join(tmpdir(), 'native-aio-'));
try {
  build(typesFolder);
  if (!check) install();
  const types = printTypes(typesFolder);
  if (!check) writeFileSync(typesPath, types);
  else if (readFileSync(typesPath, 'utf8') !== types) {
    process.stderr.write('native-aio/addon.d.ts differs from the code: run node native-aio/build.mjs\n');
    process.exitCode = 1;
  }
} finally {
  rmSync(typesFolder, { recursive: true });
}
