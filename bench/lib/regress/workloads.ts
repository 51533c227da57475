/** The workloads of `regress`. Every published figure and every interface should have a row. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ServerProcess } from '../../../test/support/server-process.ts';
import { until } from '../../../test/support/until.ts';
import { type Link, runEach, type Statement } from '../cliffs/links.ts';
import { counting, idList, itemsTable, times } from '../cliffs/orms.ts';
import * as cliffs from '../cliffs/workloads.ts';
import {
  addMigration,
  created,
  itemCount,
  items,
  once,
  repeated,
  shop,
  sized,
  statements,
  subscribed,
  transactions,
  type Workload,
  withTemplate,
} from './jobs.ts';
import type { Site } from './site.ts';

/** Scatters consecutive numbers over the keys 1 to `count`. */
const key = (n: number, count = itemCount): number => ((n * 7919) % count) + 1;
const bound = (sql: string, ...args: (string | number)[]): Statement => ({ sql, args });
const noteOf = (n: number, bytes: number): string => `${n} `.repeat(bytes).slice(0, bytes);

const read = (n: number) => bound('SELECT note FROM items WHERE id = ?', key(n));
const insertNote = (note: string) => bound('INSERT INTO items (amount, note) VALUES (1, ?)', note);
const insert = (n: number) => insertNote(noteOf(n, 100));
const update = (n: number) => bound('UPDATE items SET amount = amount + 1 WHERE id = ?', key(n));
const mix = (n: number) => (n % 10 === 0 ? update(n) : read(n));
const transfer = (n: number) => [read(n), update(n), update(n + itemCount / 2)];
const inserts = (link: Link, count: number) => runEach(link.run, times(count, insert));

/**
 * Returns the workloads that insert, update and delete rows of one size, singly and in bulk.
 * @param singly the number of rows that a round deletes with one statement each
 * @param inBulk the number of rows that one statement writes
 */
function writes(size: string, bytes: number, singly: number, inBulk: number) {
  const random = `hex(randomblob(${bytes / 2}))`;
  const fill = (rows: number) =>
    bound(`${counting(rows)} INSERT INTO items SELECT x, x, ${random} FROM c`);
  const clear = bound('DELETE FROM items WHERE amount >= 0');
  const refill = (rows: number) => (site: Site, _: number, link: Link) =>
    link.batch([clear, fill(site.inputs.scaled(rows))]);
  const empty = created(...itemsTable(1), clear);
  const change = (n: number) =>
    bound('UPDATE items SET note = ? WHERE id = ?', noteOf(n, bytes), key(n, singly));
  const remove = (i: number) => bound('DELETE FROM items WHERE id = ?', i + 1);
  return {
    [`insert-${size}`]: statements((n) => insertNote(noteOf(n, bytes))),
    [`update-${size}`]: statements(change, {
      data: created(...itemsTable(1), clear, fill(singly)),
    }),
    [`delete-${size}`]: once(
      ({ inputs }, _, link) => runEach(link.run, times(inputs.scaled(singly), remove)),
      { data: empty, prepare: refill(singly) },
    ),
    [`bulk-insert-${size}`]: once(({ inputs }, _, link) => link.run(fill(inputs.scaled(inBulk))), {
      data: empty,
      prepare: (_, __, link) => link.run(clear),
    }),
    [`bulk-update-${size}`]: once(
      (_, __, link) => link.run(bound(`UPDATE items SET note = ${random}`)),
      { data: (site) => created(...itemsTable(1), clear, fill(site.inputs.scaled(inBulk)))(site) },
    ),
    [`bulk-delete-${size}`]: once((_, __, link) => link.run(clear), {
      data: empty,
      prepare: refill(inBulk),
    }),
  };
}

const customer = (n: number, { inputs }: Site) => key(n, inputs.shopSize.customers);
const newOrder = (n: number, site: Site) =>
  bound(
    'INSERT INTO orders VALUES (NULL, hex(randomblob(16)), ?, unixepoch(), 1, hex(randomblob(30)))',
    customer(n, site),
  );
const joined = 'FROM orders o JOIN customers c ON c.id = o.customer';
const page = (n: number, site: Site) =>
  bound(
    `SELECT o.*, c.name ${joined} WHERE o.customer = ? ORDER BY o.created DESC LIMIT 20`,
    customer(n, site),
  );
const report = () =>
  bound(`SELECT c.region, sum(o.total) ${joined} WHERE o.id <= 20000 GROUP BY c.region`);

const orders = (n: number, { inputs }: Site) =>
  bound(
    'SELECT * FROM orders WHERE id >= ? LIMIT 1000',
    key(n, Math.ceil(inputs.shopSize.orders / 2)),
  );

/** Unlike the shop, this table has floats, NULLs, negative numbers, and text that needs escapes. */
const ticketsTable = `CREATE TABLE tickets (id INTEGER PRIMARY KEY, opened_ms INTEGER, closed_ms INTEGER,
  hours REAL, balance INTEGER, title TEXT, labels TEXT, body TEXT)`;
const newTicket = (n: number) =>
  bound(
    'INSERT INTO tickets VALUES (NULL, ?, NULL, ?, ?, ?, ?, ?)',
    1.7e12 + 61_001 * n,
    n / 7,
    (n % 200) - 100,
    `Rückfrage zu Auftrag ${n}`,
    JSON.stringify({ team: `team ${n % 9}`, urgent: n % 5 === 0 }),
    `Hello,\nthe parcel ${n} hasn’t arrived yet.\nThank you`,
  );
const withTickets = created(ticketsTable, ...times(3000, newTicket));
const tickets = (n: number) =>
  bound('SELECT * FROM tickets WHERE id >= ? LIMIT 1000', key(n, 2000));

function ticketBatch(count: number): cliffs.Workload {
  const all = times(count, newTicket);
  return { tables: [{ sql: ticketsTable }], operate: (link) => link.batch(all) };
}

/** This extension replaces `lower` with a JavaScript function. */
const unicode = join(import.meta.dirname, '../../../examples/unicode/unicode.mjs');
const withExtension = { flags: ['--extension', unicode] };
const fullEngine = ['--engine', 'sqlite-full'];
const vector = (x: string) => `json_array(${times(32, (i) => `${x} * ${2 * i + 1} % 997`)})`;

function search(module: string, flags: readonly string[] = []): Workload {
  const data = created(
    `CREATE VIRTUAL TABLE pages USING ${module}(text)`,
    `${counting(itemCount)} INSERT INTO pages SELECT 'page word' || x FROM c`,
  );
  const match = (n: number) => bound('SELECT rowid FROM pages(?)', `word${key(n)}`);
  return statements(match, { data, flags });
}

/** Returns `items`, in a database with a setting. */
const itemsWith = (setting: string, value: string) => async (site: Site) => {
  await items(site);
  await site.dqlited(['database', 'set', 'app', setting, value]);
};

/** Repeats a statement in Python's own SQLite, under `dqlited run`. */
function inPython(sql: string, count: number): Workload {
  return once((site) => {
    const script = `import sqlite3
db = sqlite3.connect('app.db', isolation_level=None)
for n in range(${site.inputs.scaled(count)}): db.execute('${sql}', (n,)).fetchall()`;
    return site.dqlited(['run', '--map', 'app.db=app', '--', 'python3', '-c', script]);
  });
}

const follow = (site: Site, file: string) =>
  site.launch(['follow', 'app', join(site.directory, file)]);
const snapshot = (site: Site) => site.dqlited(['backup', 'snapshot']);
const archivedShop = {
  hasArchive: true,
  data: (site: Site) => shop(site).then(() => snapshot(site)),
} as const;

/** Restarts the servers that were killed, and waits until they have caught up. */
async function restart({ cluster }: Site): Promise<void> {
  for (const node of cluster.nodes) if (!node.process.running) await cluster.start(node);
  await cluster.untilApplied();
}

export const workloads: Readonly<Record<string, Workload>> = {
  // The dqlite protocol
  read: statements(read),
  'read-alone': statements(read, { clients: 1 }),
  'read-literal': statements((n) => bound(`SELECT note FROM items WHERE id = ${key(n)}`)),
  range: statements((n) => bound('SELECT * FROM items WHERE id >= ? LIMIT 1000', key(n, 9000))),
  ...writes('small', 100, 500, 100_000),
  ...writes('16k', 16_384, 300, 1000),
  'shop-page': statements(page, { data: shop }),
  'shop-report': statements(report, { data: shop, clients: 2 }),
  // How many threads these reads start depends on timing, and each one takes some 15 MB.
  'small-cache': statements(page, {
    data: shop,
    flags: ['--memory', '8MiB', '--sql-threads', '1'],
  }),

  // Transactions
  'begin-immediate': transactions('BEGIN IMMEDIATE', transfer, { clients: 4 }),
  begin: transactions('BEGIN', transfer, { clients: 4 }),
  'begin-concurrent': transactions('BEGIN CONCURRENT', transfer, { clients: 4 }),
  'reserved-ids': transactions('BEGIN CONCURRENT', () => times(4, insert), {
    clients: 4,
    data: itemsWith('ids', 'reserved'),
  }),
  'read-transaction': transactions('BEGIN', () => times(100, read)),

  // Large statements and batches
  'orm-join': sized(() => cliffs.ormJoin('all')),
  'long-sql': sized(() => cliffs.literalInsert(40_000)),
  parameters: sized((scaled) => ({
    tables: itemsTable(itemCount),
    operate: (link) => link.run(idList(scaled(itemCount))),
  })),
  'wide-rows': sized((scaled) => cliffs.wideRows(200, scaled(500))),
  batch: sized((scaled) => cliffs.batch(scaled(5000))),

  // HTTP and libSQL
  http: statements(mix, { via: 'http' }),
  'http-batch': sized((scaled) => cliffs.batch(scaled(5000)), { via: 'http' }),
  'libsql-http': statements(mix, { via: 'libsql' }),
  'libsql-batch': sized((scaled) => cliffs.batch(scaled(20_000)), { via: 'libsql' }),
  'libsql-page': statements(orders, { data: shop, via: 'libsql', clients: 1 }),
  'http-page': statements(orders, { data: shop, via: 'http', clients: 1 }),
  'libsql-tickets-batch': sized((scaled) => ticketBatch(scaled(20_000)), { via: 'libsql' }),
  'libsql-tickets-page': statements(tickets, { data: withTickets, via: 'libsql', clients: 1 }),
  'http-tickets-page': statements(tickets, { data: withTickets, via: 'http', clients: 1 }),
  'libsql-websocket': statements(mix, { via: 'websocket' }),

  // Three servers
  replication: statements(newOrder, { servers: 3, data: shop, hasArchive: true }),
  tls: statements(mix, { servers: 3, hasTls: true }),
  relay: statements(mix, { servers: 3, hasRelays: true, onFollower: true }),
  forwarding: statements(mix, { servers: 3, via: 'http', onFollower: true }),
  idle: once(() => pause(1500), { servers: 3 }),
  failover: once((_, round, link) => link.run(read(round)), {
    servers: 3,
    async prepare(site) {
      await restart(site);
      await site.cluster.kill([await site.cluster.leader()]);
    },
  }),

  // Subscriptions, and programs with their own SQLite
  feed: subscribed(
    'changes',
    20,
    (link, note) => inserts(link, 20).then(() => link.run(insertNote(note))),
    { data: itemsWith('changes', 'on') },
  ),
  'live-queries': subscribed(
    'live',
    100,
    (link, note) => link.run(bound('UPDATE items SET note = ? WHERE id <= 100', note)),
    { body: (i) => `SELECT note FROM items WHERE id = ${i + 1}` },
  ),
  follow: {
    since: '0.8.0',
    async open(site) {
      await items(site);
      await follow(site, 'app.db');
      const link = await site.link();
      const query = ['-readonly', '-cmd', '.timeout 5000', 'app.db', 'SELECT max(id) FROM items'];
      const lastId = () => Number(execFileSync('sqlite3', query, { cwd: site.directory }));
      const operate = async (): Promise<void> => {
        const wanted = lastId() + 50;
        await inserts(link, 50);
        await until(
          () => lastId() === wanted,
          () => `the file has row ${wanted}`,
        );
      };
      return { clients: [operate] };
    },
  },
  'follow-copy': {
    since: '0.8.0',
    async open(site) {
      await shop(site);
      const copies: ServerProcess[] = [];
      return {
        prepare: async () => copies.at(-1)?.kill(),
        clients: [async () => copies.push(await follow(site, `${copies.length}.db`))],
      };
    },
  },
  'run-read': inPython('SELECT note FROM items WHERE id = ?', 2000),
  'run-insert': inPython('INSERT INTO items (amount) VALUES (?)', 300),

  // Functions and extensions
  regexp: statements(() => bound("SELECT count(*) FROM items WHERE note REGEXP '9+$'"), {
    clients: 1,
  }),
  'function-lookup': statements(
    (n) => bound('SELECT lower(note) FROM items WHERE id = ?', key(n)),
    withExtension,
  ),
  'function-insert': statements(
    (n) => bound('INSERT INTO items (note) VALUES (lower(?))', `Note ${n}`),
    withExtension,
  ),
  'function-scan': statements(() => bound('SELECT max(lower(note)) FROM items'), {
    ...withExtension,
    clients: 1,
  }),
  fts5: search('fts5'),
  fts4: search('fts4', fullEngine),
  vectors: statements(
    (n) => bound(`SELECT rowid FROM v WHERE e MATCH ${vector('?1')} AND k = 10`, n),
    {
      flags: fullEngine,
      clients: 1,
      data: created(
        'CREATE VIRTUAL TABLE v USING vec0(e float[32])',
        `${counting(2000)} INSERT INTO v (rowid, e) SELECT x, ${vector('x')} FROM c`,
      ),
    },
  ),

  // Files and tenants
  'load-dump': once((site, round) => site.dqlited(['sql', `new${round}`], site.inputs.dump())),
  'import-csv': once((site, round) =>
    site.dqlited(['import', `new${round}`, site.inputs.csv(), '--table', 'orders']),
  ),
  'import-file': once((site, round) => site.dqlited(['import', `new${round}`, site.inputs.shop()])),
  dump: once((site, round) => site.dqlited(['dump', 'app', `${round}.db`]), { data: shop }),
  'dump-all': once((site, round) => site.dqlited(['dump', '--all', `all${round}`])),
  'dump-sql': once((site) => site.dqlited(['sql', 'app', '.dump']), { data: shop }),
  'dump-http': once(({ cluster }) =>
    fetch(`http://${cluster.addresses[0]}/db/app/dump`).then((one) =>
      one.ok ? one.arrayBuffer() : Promise.reject(new Error(one.statusText)),
    ),
  ),
  'print-rows': once((site) =>
    site.dqlited(['sql', 'app', 'SELECT * FROM items', '--format', 'csv']),
  ),
  explain: once((site) => site.dqlited(['explain', 'app', 'SELECT * FROM items WHERE amount = 1'])),
  copy: once((site, round) => site.dqlited(['database', 'copy', 'app', `new${round}`]), {
    data: shop,
  }),
  'sign-up': {
    since: '0.8.0',
    async open(site) {
      const client = await withTemplate(site);
      let count = 0;
      const signUp = async (): Promise<void> => {
        const name = `tenant-${++count}`;
        await client.copy('template', name);
        await client.database(name).exec("INSERT INTO notes (text) VALUES ('Welcome')");
      };
      return { clients: times(4, () => signUp) };
    },
  },
  migrate: once((site) => site.dqlited(['migrate', '--each', 'tenant-*', 'migrations']), {
    since: '0.8.0',
    async data(site) {
      const client = await withTemplate(site);
      for (let i = 0; i < site.inputs.scaled(100); i++)
        await client.copy('template', `tenant-${i}`);
    },
    prepare: async (site, n) =>
      addMigration(site, n, `ALTER TABLE notes ADD c${n}; CREATE INDEX i${n} ON notes (c${n});`),
  }),

  // The archive
  backup: once(snapshot, {
    ...archivedShop,
    prepare: (site, round, link) => link.run(newOrder(round, site)),
  }),
  restore: once(
    (site, round) =>
      site.dqlited(['restore', '--from', site.archive, '--database', 'app', `${round}.db`]),
    archivedShop,
  ),
  undo: {
    hasArchive: true,
    async open(site) {
      await archivedShop.data(site);
      const link = await site.link();
      const source = ['app', '--from', site.archive];
      let id = '';
      return {
        async prepare() {
          const history = ['history', ...source, '--json', '--since', new Date().toISOString()];
          await link.run(bound('DELETE FROM orders WHERE id <= ?', site.inputs.scaled(3000)));
          let listed = '';
          while (listed === '') listed = (await site.dqlited(history)).trim();
          id = String(JSON.parse(listed.split('\n')[0] ?? '').id);
        },
        clients: [() => site.dqlited(['undo', ...source, id, '--yes'])],
      };
    },
  },

  // Starts
  startup: once(restart, {
    data: shop,
    async prepare(site, round) {
      await (await site.link()).batch(times(100, (i) => newOrder(100 * round + i, site)));
      await site.cluster.kill();
    },
  }),
  command: repeated((_, __, site) => site.dqlited(['sql', 'app', 'SELECT 1']), { clients: 1 }),
};
