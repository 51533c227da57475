/**
 * Makes a release write data in each of its storage formats, and packs the results as fixtures.
 * test/fixtures/releases/README.md describes their contents. The expected rows come from running
 * the same statements in `sqlite3`.
 */
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { directoryUntilExit, startDaemon } from '../../test/support/daemon.ts';
import { outside } from '../../test/support/outside.ts';
import { until } from '../../test/support/until.ts';

/** A data directory records its server's address, so the port is fixed. No other test uses it. */
export const fixturePort = 21450;
const address = `127.0.0.1:${fixturePort}`;

interface Kind {
  readonly flags?: readonly string[];
  /**
   * Whether the server is killed with SIGKILL instead of being shut down cleanly. The fixture then
   * contains log segments that were still open for writing.
   */
  readonly isKilled?: boolean;
  /**
   * If set, the server is stopped only after it has written a file whose name matches this pattern.
   */
  readonly file?: RegExp;
  readonly archive?: 'plain' | 'encrypted';
}

const oftenSnapshots = ['--snapshot-threshold', '8', '--snapshot-trailing', '16'];

/** The kinds of fixture to record. Add an entry for each new storage format. */
const kinds: Readonly<Record<string, Kind>> = {
  'data-clean': {},
  'data-killed': { isKilled: true },
  'data-snapshot': { flags: oftenSnapshots, isKilled: true, file: /^snapshot-.*\d$/ },
  'data-checkpoint': {
    flags: ['--memory', '1MiB', ...oftenSnapshots],
    isKilled: true,
    file: /^checkpoint$/,
  },
  'archive-plain': { archive: 'plain' },
  'archive-encrypted': { archive: 'encrypted' },
};

const databases = ['app', 'other'];

const schema = `
  CREATE TABLE t (id INTEGER PRIMARY KEY, i INTEGER, r REAL, s TEXT, b BLOB);
  CREATE INDEX by_text ON t (s);
  CREATE VIEW numbers AS SELECT i FROM t;
  PRAGMA user_version = 7;`;

const queries = [
  "SELECT id||':'||typeof(i)||ifnull(i,'')||':'||typeof(r)||ifnull(CAST(r*8 AS INTEGER),'')||':'||typeof(s)||hex(s)||':'||typeof(b)||hex(b) AS x FROM t ORDER BY id",
  "SELECT type||':'||name AS x FROM sqlite_schema ORDER BY name",
  'SELECT user_version AS x FROM pragma_user_version',
];

/**
 * Writes a fixture for each kind in `names` (by default, all kinds) to `directory`. `program` is the
 * release's `dqlited` executable.
 */
export async function recordStoredData(
  program: string,
  directory: string,
  names: readonly string[] = Object.keys(kinds),
): Promise<void> {
  for (const [name, kind] of Object.entries(kinds)) {
    if (!names.includes(name)) continue;
    const content = directoryUntilExit();
    await record(program, kind, content);
    const owner = ['--owner=0', '--group=0', '--exclude=control.sock'];
    run('tar', ['-czf', join(directory, `${name}.tar.gz`), ...owner, '-C', content, '.']);
  }
}

async function record(program: string, kind: Kind, content: string): Promise<void> {
  const { archive, file, flags = [] } = kind;
  const directory = join(archive === undefined ? content : directoryUntilExit(), 'data');
  const server = await startDaemon({
    command: program,
    directory,
    port: fixturePort,
    flags: [...flags, ...archiveFlags(kind, content)],
  });
  const native = directoryUntilExit();
  const write = (sql: string): void => {
    for (const database of databases) {
      run(program, ['sql', '--servers', address, database], sql);
      run('sqlite3', [join(native, database)], sql);
    }
  };
  write(schema + changes(1));
  if (archive !== undefined) {
    writeFileSync(join(content, 'expected-at'), expected(native));
    // Record a point in time that separates the earlier writes from the later ones. The timestamp
    // is truncated to whole seconds, so first wait more than a second, or it could fall before the
    // end of the earlier writes.
    await sleep(1500);
    writeFileSync(join(content, 'at'), `${new Date(Date.now()).toISOString().slice(0, 19)}Z\n`);
    await sleep(500);
  }
  write(changes(100));
  writeFileSync(join(content, 'expected'), expected(native));
  if (flags.length > 0) writeFileSync(join(content, 'flags'), `${flags.join(' ')}\n`);
  if (file !== undefined) {
    await until(
      () => readdirSync(directory).some((name) => file.test(name)),
      () => `a file ${file}`,
    );
  }
  await (kind.isKilled ? server.kill() : server.stop());
}

function archiveFlags({ archive }: Kind, content: string): string[] {
  if (archive === undefined) return [];
  const flags = ['--backup-to', join(content, 'archive')];
  mkdirSync(join(content, 'archive'));
  if (archive === 'plain') return flags;
  writeFileSync(join(content, 'key'), `${randomBytes(32).toString('hex')}\n`, { mode: 0o600 });
  return [...flags, '--backup-key-file', join(content, 'key')];
}

/** Returns transactions that cover every value type, rows larger than a page, and freed pages. */
function changes(firstId: number): string {
  const inserts = Array.from({ length: 20 }, (_, at) => {
    const id = firstId + at;
    const integer = id % 5 === 0 ? 'NULL' : `9223372036854775807 - ${id}`;
    const blob = `CAST(replace(hex(zeroblob(${at * 300})), '0', '${id % 10}') AS BLOB)`;
    return `INSERT INTO t VALUES (${id}, ${integer}, ${id} / 8.0, 'Grüße 🙂 ${id}', ${blob});`;
  });
  return `${inserts.join('\n')}
    UPDATE t SET i = -id, s = s || '!' WHERE id % 3 = 0;
    DELETE FROM t WHERE id % 7 = 0;`;
}

function expected(native: string): string {
  const lines = databases.flatMap((database) =>
    queries.map((query) => {
      const rows = run('sqlite3', [join(native, database), query]);
      const sum = createHash('sha256').update(rows).digest('hex');
      return `${[database, sum, rows.split('\n').length - 1, query].join('\t')}\n`;
    }),
  );
  return lines.join('');
}

function run(command: string, args: readonly string[], input = ''): string {
  return execFileSync(...outside(command, args), {
    input,
    encoding: 'utf8',
    stdio: 'pipe',
    maxBuffer: 64 << 20,
  });
}
