// Plan: nightly "installs and builds Payload", downloads

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { connect } from '../../../src/client/index.ts';
import { program } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { numberSetting, testSeed, textSetting } from '../../support/settings.ts';
import { Servers } from '../judge/servers.ts';
import { nodeProject, type Tool } from './tools.ts';

const rounds = numberSetting('MIGRATION_ROUNDS', 2);
const random = seededRandom(testSeed);

/** Enough rows that a rebuild lasts long enough for a fault to interrupt it. */
const rowCount = 20_000;

t.setTimeout(900_000 + rounds * 240_000);

const drizzleSchema = `CREATE TABLE posts (id integer PRIMARY KEY NOT NULL, title text);
  CREATE TABLE posts_tags (id text PRIMARY KEY NOT NULL, _order integer NOT NULL, _parent_id integer NOT NULL,
    FOREIGN KEY (_parent_id) REFERENCES posts(id) ON UPDATE no action ON DELETE cascade);
  CREATE INDEX by_parent ON posts_tags (_parent_id)`;

const rows = `WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < ${rowCount})
    INSERT INTO posts (id, title) SELECT i, 'post ' || i FROM n;
  INSERT INTO posts_tags (id, _order, _parent_id) SELECT id, 1, id FROM posts`;

/**
 * A load balancer between a tool and the servers, which detects when the tool starts to rebuild a
 * table.
 */
class Balancer {
  url = '';
  /** The address of the server to which requests are forwarded. */
  server = '';
  /**
   * The duration of each request of the table rebuild. The rebuild starts with the first request
   * that disables foreign keys or mentions a `__new_` table.
   */
  durationsMs: number[] = [];
  /**
   * Called before each request of the table rebuild is forwarded, with that request's index in
   * `durationsMs`.
   */
  onRequest = (_: number): void => {};

  static async start(t: Test): Promise<Balancer> {
    const balancer = new Balancer();
    const server = createServer((request, response) => {
      void text(request)
        .then((body) => balancer.#pass(request.url ?? '', body))
        .then(({ status, body }) =>
          response.writeHead(status, { 'content-type': 'application/json' }).end(body),
        )
        .catch(() => response.writeHead(502).end());
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.teardown(() => void server.close());
    balancer.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    return balancer;
  }

  async #pass(path: string, body: string): Promise<{ status: number; body: string }> {
    const isRebuilding = this.durationsMs.length > 0 || /foreign_keys ?= ?off|__new_/i.test(body);
    if (isRebuilding) this.onRequest(this.durationsMs.length);
    const startedAt = performance.now();
    const response = await fetch(`http://${this.server}${path}`, { method: 'POST', body });
    const whole = { status: response.status, body: await response.text() };
    if (isRebuilding) this.durationsMs.push(performance.now() - startedAt);
    return whole;
  }
}

const servers = await Servers.start(t, textSetting('MIGRATION_PROGRAM', program));
const balancer = await Balancer.start(t);

/**
 * Runs a Node.js script in the directory where its packages are installed. Returns undefined on
 * success, or the script's output if it fails.
 */
function run(packages: Tool, args: readonly string[]): Promise<string | undefined> {
  const cwd = packages.missing === undefined ? packages.command : '';
  const command = outside('env', ['DO_NOT_TRACK=1', process.execPath, ...args]);
  return new Promise((resolve) => {
    execFile(...command, { cwd, timeout: 200_000 }, (error, out, err) =>
      // drizzle-kit exits with code 0 after some errors.
      resolve(error !== null || /Error/.test(out + err) ? `${out}${err}`.slice(-1500) : undefined),
    ).stdin?.end();
  });
}

/**
 * Has a schema migration tool rebuild the `posts` table once in each of a series of databases. The
 * first rebuild runs without faults, to measure how long one takes.
 */
async function rebuilds(
  t: Test,
  name: string,
  schema: string,
  tool: (url: string) => Promise<string | undefined>,
): Promise<void> {
  let usualMs: number[] = [];
  let successes = 0;
  for (let round = 0; round <= rounds; round++) {
    const database = await connect({ servers: servers.addresses, database: `${name}${round}` });
    await database.exec(`BEGIN; ${schema}; ${rows}; COMMIT`);
    const leader = await servers.cluster.leader();
    // Point the tool at a follower, so that it sees how the cluster handles the loss of its leader.
    balancer.server = servers.addresses.find((address) => address !== leader.address) ?? '';
    const fault = round % 2 === 0 ? 'transfer' : 'kill';
    const hit = round === 0 ? -1 : random.int(0, usualMs.length - 1);
    let disturbance: Promise<void> | undefined;
    balancer.durationsMs = [];
    balancer.onRequest = (at) => {
      if (at === hit)
        disturbance = servers.disturb(fault, random.int(0, Math.floor(usualMs[at] ?? 0)));
    };
    const failure = await tool(`${balancer.url}/${name}${round}/`);
    await disturbance;

    const what =
      round === 0 ? 'undisturbed' : `${fault} at request ${hit + 1} of ${usualMs.length}`;
    const tables = await database.query<{ name: string; sql: string }>(
      "SELECT name, sql FROM sqlite_schema WHERE name IN ('posts', '__new_posts') ORDER BY name DESC",
    );
    // Count the rows in whichever table exists, because a tool that uses no transaction may give up
    // while the table still has its temporary name.
    const count = (table?: string) => database.query(`SELECT count(*) FROM ${table}`).value();
    t.strictSame(
      [await count(tables[0]?.name), await count('posts_tags')],
      [rowCount, rowCount],
      `${what}: no row is lost`,
    );
    if (failure === undefined)
      t.match(tables, { length: 1, 0: { name: 'posts', sql: /untitled/ } }, 'the table is new');
    else
      t.match(
        failure,
        /TRANSACTION_LOST|OUTCOME_UNKNOWN|leader/,
        'the tool has failed because of the fault',
      );
    if (round === 0) {
      t.equal(failure, undefined);
      usualMs = balancer.durationsMs;
    } else {
      t.ok(disturbance, 'the fault has happened');
      if (failure === undefined) successes++;
    }
    database.close();
  }
  t.comment(`told: ${name}: ${rounds} disturbed rounds, the tool succeeded in ${successes}`);
}

// Installing blocks the event loop, so it must be over before the first test starts.
const drizzle = nodeProject(join(import.meta.dirname, 'migrations'));
const payload = nodeProject(join(import.meta.dirname, 'payload'));

t.test("Drizzle's migrate() loses no row", { skip: drizzle.missing ?? false }, (t) =>
  rebuilds(t, 'migrate', drizzleSchema, (url) => run(drizzle, ['migrate.mjs', url])),
);

for (const dialect of ['turso', 'sqlite']) {
  t.test(
    `drizzle-kit push for ${dialect} loses no row`,
    { skip: drizzle.missing ?? false },
    (t) => {
      const push = [
        'node_modules/drizzle-kit/bin.cjs',
        'push',
        '--schema',
        'schema.mjs',
        '--force',
      ];
      return rebuilds(t, dialect, drizzleSchema, (url) =>
        run(drizzle, [...push, '--dialect', dialect, '--url', url]),
      );
    },
  );
}

t.test("Payload's push loses no row", { skip: payload.missing ?? false }, async (t) => {
  balancer.onRequest = () => {};
  balancer.server = servers.addresses[0] ?? '';
  t.equal(await run(payload, ['push.mjs', `${balancer.url}/first/`, 'none']), undefined);
  const first = await connect({ servers: servers.addresses, database: 'first' });
  const schema = await first
    .query("SELECT group_concat(sql, ';') FROM sqlite_schema WHERE name NOT LIKE 'sqlite%'")
    .value();
  first.close();
  await rebuilds(t, 'payload', String(schema), (url) =>
    run(payload, ['push.mjs', url, 'untitled']),
  );
});
