// Plan: long, downloads

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { Databases } from '../../../src/admin/databases.ts';
import { LeaderAccess } from '../../../src/admin/leader-access.ts';
import { connectTo } from '../../../src/runtime/native/endpoints.ts';
import { daemonFor } from '../../support/daemon.ts';
import { nightlyOnly } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { nodePackages, prismaPackages, pythonProgram, type Tool } from './tools.ts';

// The first run installs the packages.
t.setTimeout(900_000);

const clients = 16;
const directory = join(import.meta.dirname, 'families');

const schema = `CREATE TABLE parent (id INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL);
  CREATE TABLE child (id INTEGER PRIMARY KEY, name TEXT NOT NULL, parent_id INTEGER NOT NULL REFERENCES parent)`;

interface Orm {
  readonly install: () => Tool;
  readonly skip?: string | boolean;
  /** Returns the command line, given the tool's `command` and the database's address and path. */
  readonly command: (tool: string, place: string) => [string, ...string[]];
}

const inNode =
  (orm: string): Orm['command'] =>
  (packages, place) => [
    process.execPath,
    join(directory, 'families.mjs'),
    packages,
    orm,
    `http://${place}/`,
  ];

const orms: Readonly<Record<string, Orm>> = {
  SQLAlchemy: {
    install: pythonProgram,
    command: (python, place) => [python, join(directory, 'families.py'), `dqlite://${place}`],
  },
  Drizzle: {
    install: () => nodePackages(join(import.meta.dirname, 'http')),
    command: inNode('drizzle'),
  },
  Prisma: { install: prismaPackages, command: inNode('prisma'), ...nightlyOnly },
};

// Any statement that has to wait for the lock fails immediately. With `--sql-threads 0`, a write
// that a busy machine delays does not move to an SQL thread, for which it would take the lock.
const daemon = await daemonFor(t, ['--busy-timeout', '0', '--sql-threads', '0']);

for (const [name, { command, install, skip: leftOut }] of Object.entries(orms)) {
  const tool = leftOut ? undefined : install();
  const skip = leftOut || (tool.missing ?? false);
  t.test(`${name} creates parents with children without the lock`, { skip }, async (t) => {
    if (tool.missing !== undefined) return;
    const database = name.toLowerCase();
    const connection = await SqlConnection.open(daemon.port, database);
    t.teardown(() => connection.close());
    await connection.exec(schema);
    const databases = new Databases(new LeaderAccess([daemon.address], connectTo, undefined));
    await databases.set(database, 'transactions', 'concurrent');
    await databases.set(database, 'ids', 'reserved');

    const [program, ...args] = command(tool.command, `${daemon.address}/${database}`);
    const { stdout } = await promisify(execFile)(program, [...args, String(clients)]);
    const seen = (JSON.parse(stdout) as [string, number, ...number[]][]).flatMap(
      ([client, parent, ...children]) => children.map((child) => `${client} ${parent} ${child}`),
    );
    const stored = await connection.query(
      'SELECT name, parent.id, child.id FROM parent JOIN child USING (name) WHERE parent_id = parent.id',
    );
    t.equal(seen.length, 3 * clients);
    t.strictSame(stored.map((row) => row.join(' ')).sort(), seen.sort());
  });
}
