/**
 * Lets a release store data in each of its ways, and packs the results as fixtures. test/fixtures/releases/README.md says what a
 * fixture holds. The expected rows come from the program `sqlite3`, which runs the same statements.
 */
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { directoryUntilExit, startDaemon } from '../../test/support/daemon.ts';
import { outside } from '../../test/support/outside.ts';
import { until } from '../../test/support/until.ts';

/** A data directory knows the address of its server. No other test has this port. */
export const fixturePort = 21450;
const address = `127.0.0.1:${fixturePort}`;

interface Kind {
  readonly flags?: readonly string[];
  /** The server gets SIGKILL, and leaves its open segments. */
  readonly isKilled?: boolean;
  /** The server has written a file with such a name before it ends. */
  readonly file?: RegExp;
  readonly archive?: 'plain' | 'encrypted';
}

const oftenSnapshots = ['--snapshot-threshold', '8', '--snapshot-trailing', '16'];

/** A new format of stored data gets a row here. */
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

/** Writes a fixture of each kind into `folder`, or of those in `names`. `program` is the `dqlited` of the release. */
export async function recordStoredData(
  program: string,
  folder: string,
  names: readonly string[] = Object.keys(kinds),
): Promise<void> {
  for (const [name, kind] of Object.entries(kinds)) {
    if (!names.includes(name)) continue;
    const content = directoryUntilExit();
    await record(program, kind, content);
    const owner = ['--owner=0', '--group=0', '--exclude=control.sock'];
    run('tar', ['-czf', join(folder, `${name}.tar.gz`), ...owner, '-C', content, '.']);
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
    // The moment has whole seconds, and lies between the two groups of writes.
    await sleep(1500);
    writeFileSync(join(content, 'at'), `${new Date().toISOString().slice(0, 19)}Z\n`);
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

/** Transactions with values of each type, rows of more than one page, and pages that become free. */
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
