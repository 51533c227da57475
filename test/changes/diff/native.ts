import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadEngine } from '../../../src/sql-loader/engine-loader.ts';
import { PageStore } from '../../../src/vfs/page-store.ts';
import { Database } from '../../../src/vfs/versions/database.ts';

const engine = loadEngine('sqlite-wasm')();

/** The engine answers questions about table definitions, as it does in a server. */
export const schemaQueries = engine;

function python(argumentsIn, input = '') {
  const directory = mkdtempSync(join(tmpdir(), 'dqlited-changes-'));
  try {
    const script = join(import.meta.dirname, 'native.py');
    const options = { input, maxBuffer: 1 << 29, encoding: 'utf8' };
    const output = execFileSync('python3', [script, directory, ...argumentsIn(directory)], options);
    return output.trimEnd().split('\n');
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/**
 * Runs steps in native SQLite (see native.py), and applies each step's pages to `database` as a
 * follower would. Yields after each step.
 */
export function* follow(database, steps, setup = []) {
  for (const line of python(() => [], JSON.stringify({ setup, steps }))) {
    const { pages, pageCount, content, failed } = JSON.parse(line);
    const captured = Object.entries(pages).map(([number, bytes]) => ({
      number: Number(number),
      content: Buffer.from(bytes, 'base64'),
    }));
    if (captured.length > 0) database.applyRemote(captured, pageCount);
    yield { content, failed };
  }
}

export function newDatabase() {
  return new Database(new PageStore(), 'app');
}

/** Returns the content that native SQLite reads from these pages. */
export function nativeContentOf(image) {
  const bytes = Buffer.alloc(image.pageCount * 4096);
  for (let page = 1; page <= image.pageCount; page++)
    image.copyPage(page, bytes, (page - 1) * 4096);
  const [line] = python((directory) => {
    writeFileSync(join(directory, 'given.db'), bytes);
    return [join(directory, 'given.db')];
  });
  return JSON.parse(line);
}
