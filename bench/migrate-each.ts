/**
 * Measures `dqlited migrate --each`, and one client's queries to all tenants, on three servers with
 * TLS.
 *
 * Usage: node --import=tsx bench/migrate-each.ts [TENANTS]
 */
import { createHash } from 'node:crypto';
import type { Database } from '../src/client/index.ts';
import { builtDqlited } from '../test/support/built-program.ts';
import { directoryUntilExit } from '../test/support/daemon.ts';
import { tenantSite } from '../test/support/tenant-site.ts';

const count = Number(process.argv[2] ?? 1000);
const callsAtOnce = 64;
const { addMigration, client, migrate, servers } = await tenantSite(directoryUntilExit());

async function onAll(call: (database: Database) => PromiseLike<unknown>): Promise<void> {
  const numbers = Array.from({ length: count }).keys();
  const caller = async (): Promise<void> => {
    for (const i of numbers) await call(client.database(`tenant-${i}`));
  };
  await Promise.all(Array.from({ length: callsAtOnce }, caller));
}

async function runMigrate(): Promise<void> {
  const { code, err } = await builtDqlited(migrate);
  if (code !== 0) throw new Error(err);
}

async function time(what: string, work: () => Promise<void>): Promise<void> {
  const startedAt = performance.now();
  await work();
  const seconds = ((performance.now() - startedAt) / 1000).toFixed(2);
  process.stdout.write(`${count} tenants, ${what}: ${seconds} s\n`);
}

try {
  // The tenants start as if they had been migrated once.
  const table = 'CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT);';
  const hash = createHash('sha256').update(table).digest('hex');
  addMigration('1.sql', table);
  await onAll((database) =>
    database.exec(`BEGIN; ${table}
      CREATE TABLE dqlited_migrations (name PRIMARY KEY, hash, applied_at) WITHOUT ROWID;
      INSERT INTO dqlited_migrations VALUES ('1.sql', '${hash}', ''); COMMIT`),
  );
  addMigration('2.sql', 'ALTER TABLE notes ADD due; CREATE INDEX by_due ON notes (due);');
  await time('add a column and an index', runMigrate);
  await time('one query each', () =>
    onAll((database) => database.query('SELECT count(*) FROM notes')),
  );
} finally {
  client.close();
  await servers.kill();
}
