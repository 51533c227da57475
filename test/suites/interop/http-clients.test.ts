// Plan: long, downloads

import { join } from 'node:path';
import t from 'tap';
import { allWell } from '../../support/acknowledgements.ts';
import { LibsqlStream } from '../../support/libsql.ts';
import { isNightly, nightlyOnly } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { nodePackages, prismaPackages } from './tools.ts';
import { Workload } from './workload.ts';

// The first run installs the packages.
t.setTimeout(600_000);

/** The expected result of each client's workload in http/workload.mjs, keyed by client name. */
const clients = {
  client: {
    code: 'SQLITE_CONSTRAINT',
    rows: [
      { id: 1, text: 'one' },
      { id: 2, text: 'two' },
    ],
  },
  drizzle: {
    returned: [{ id: 1, text: 'one', done: true, at: '2023-11-14T22:13:20.123Z' }],
    rows: [{ id: 1, text: 'two', done: null }],
  },
  kysely: { tables: 1, rows: [{ id: 1, text: 'one' }] },
  synchronous: { text: 'two' },
  knex: { rows: [{ id: 1, at: 1_700_000_000_123 }] },
  prisma: {
    duplicates: { alone: 'P2002', inTransaction: 'P2002', unchanged: 'P2039' },
    created: { id: 1, text: 'one', done: true, at: '2023-11-14T22:13:20.123Z' },
    rows: [{ id: 1, text: 'two', done: null }],
  },
};

const packages = nodePackages(join(import.meta.dirname, 'http'));
// Prisma takes far longer to install than to test.
const prisma = isNightly ? prismaPackages() : undefined;

t.test(
  'clients of libSQL work with a cluster, and lose nothing when its leader dies',
  { skip: packages.missing ?? false },
  async (t) => {
    if (packages.missing !== undefined) return;
    const cluster = await TestCluster.of(t, 3);
    const leader = await cluster.leader();
    const url = `http://${cluster.nodes.find((node) => node !== leader)?.address}/app`;
    const names = Object.keys(clients).filter((name) => name !== 'prisma' || prisma?.command);
    if (!names.includes('prisma')) t.pass('Prisma', { skip: nightlyOnly.skip || prisma.missing });
    const loads = names.map((name) => {
      const directory = name === 'prisma' ? prisma.command : packages.command;
      const program = join(import.meta.dirname, 'http/workload.mjs');
      const load = new Workload([process.execPath, program, directory, name, `${url}/`]);
      t.teardown(() => load.kill());
      return { name, load };
    });
    for (const { name, load } of loads) {
      t.match(await load.seen, clients[name as keyof typeof clients], name);
    }
    for (const { load } of loads) load.begin();
    await Promise.all(loads.map(({ load }) => load.more(10)));
    await leader.process.kill();
    await Promise.all(loads.map(({ load }) => load.next()));
    await Promise.all(loads.map(({ load }) => load.more(10)));
    await Promise.all(loads.map(({ load }) => load.stop()));
    for (const { name, load } of loads) {
      const result = await new LibsqlStream(url).execute(`SELECT value FROM load_${name}`);
      const values = result.rows.map(([{ value }]: [{ value: string | number }]) => Number(value));
      t.strictSame(load.compare(values), allWell, `${name}: nothing is lost or doubled`);
      const errors = load.failed.map(({ error }) => error.message);
      t.ok(errors.length <= 1, `${name}: at most one write is in doubt: ${errors}`);
    }
  },
);
