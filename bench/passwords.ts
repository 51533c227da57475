/**
 * What the clients of a server notice while somebody tries a thousand wrong passwords a second. The attacker (load/passwords) needs the
 * processors, too, so the same attack on a program that only accepts connections is measured beside it. It has the lowest priority, as if it
 * ran on another machine. Needs Go.
 * Usage: node --import=tsx bench/passwords.ts [--rounds N] [--seconds N] [--ways WAY,WAY] [--max-wrong-passwords N]
 */
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { connect } from '../packages/client/src/index.ts';
import { hashPassword } from '../src/security/access/password-hash.ts';
import { TestAuthority } from '../test/support/certificates.ts';
import { directoryUntilExit, startDaemon } from '../test/support/daemon.ts';
import { buildGo } from './load.ts';
import { processorUs } from './processes.ts';
import { spreadOf } from './report.ts';
import { table } from './table.ts';

const PER_SECOND = 1000;
const attacker = join(import.meta.dirname, 'bin/passwords');

/** How the attacker connects, in the words of its command line. */
const ways: Readonly<Record<string, readonly string[]>> = {
  'new TLS connections': ['tls'],
  'new connections in plain text': ['plain'],
  'kept connections in plain text': ['plain', 'keep'],
};

/** Starts the attacker, or the program that only accepts. */
function start(...args: readonly string[]) {
  const child = spawn('nice', ['-n', '19', attacker, ...args], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return { child, line: async () => String((await lines.next()).value) };
}

type Request = () => Promise<unknown>;

/** How long requests take in these seconds, in milliseconds: each kind is repeated with short pauses. */
async function timesOf(requests: readonly Request[], seconds: number): Promise<number[][]> {
  const until = performance.now() + seconds * 1000;
  return Promise.all(
    requests.map(async (request) => {
      const times: number[] = [];
      while (performance.now() < until) {
        const startedAt = performance.now();
        await request();
        times.push(performance.now() - startedAt);
        await new Promise((resolve) => setTimeout(resolve, 2));
      }
      return times.sort((a, b) => a - b);
    }),
  );
}

/** The requests of the other clients, by the names of their rows. */
async function otherClients(folder: string, flags: readonly string[]) {
  const authority = await TestAuthority.create(folder);
  const server = await authority.issue('server', true);
  const shop = await authority.issue('shop', false);
  const access = join(folder, 'access.yaml');
  const users = `grafana: { shop: read, password: "${hashPassword('right')}" }`;
  writeFileSync(access, `server: server\nshop: { shop: write }\n${users}\n`);
  const daemon = await startDaemon({
    directory: join(folder, 'data'),
    flags: [...server.flags, '--access', access, ...flags],
  });
  const options = { servers: [daemon.address], database: 'shop', tls: shop.texts, connections: 1 };
  const [reader, writer] = [await connect(options), await connect(options)];
  await writer.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  await writer.exec("INSERT INTO t (v) VALUES ('one')");
  const requests: Readonly<Record<string, Request>> = {
    read: () => reader.query('SELECT v FROM t WHERE id = 1').all(),
    insert: () => writer.exec("INSERT INTO t (v) VALUES ('another')"),
    'new connection': async () => {
      const database = await connect(options);
      await database.query('SELECT 1').all();
      await database.close();
    },
  };
  return { daemon, requests };
}

/** Measures the requests while somebody attacks. Undefined: nobody does. */
async function underAttack(
  attack: Attack | undefined,
  requests: readonly Request[],
  seconds: number,
): Promise<number[][]> {
  if (attack === undefined) return timesOf(requests, seconds);
  const { child, line } = start('try', attack.address, String(PER_SECOND), ...attack.how);
  // The counts of the attacker are those of the time that is measured, and of this second.
  await timesOf(requests, 1);
  const times = await timesOf(requests, seconds);
  child.stdin.end();
  process.stderr.write(`${attack.title}: ${await line()}\n`);
  return times;
}

interface Attack {
  readonly title: string;
  readonly address: string;
  readonly how: readonly string[];
}

/** Three columns for each way: nobody is attacked, a program that only accepts, the server. */
function columnsFor(way: string, program: string, server: string): (Attack | undefined)[] {
  const how = ways[way];
  if (how === undefined) throw new Error(`--ways has some of: ${Object.keys(ways).join(', ')}`);
  return [
    undefined,
    { title: `${way}, a program that only accepts`, address: program, how },
    { title: `${way}, the server`, address: server, how },
  ];
}

/** The figures of one way, by the names of their rows, with one list for each column. */
type Figures = Map<string, number[][]>;

function note(figures: Figures, name: string, column: number, figure: number): void {
  const columns = figures.get(name) ?? [[], [], []];
  columns[column]?.push(figure);
  figures.set(name, columns);
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      rounds: { type: 'string', default: '5' },
      seconds: { type: 'string', default: '3' },
      ways: { type: 'string', default: Object.keys(ways).join() },
      'max-wrong-passwords': { type: 'string', default: '10' },
    },
  });
  buildGo(attacker, ['./passwords']);
  const seconds = Number(values.seconds);
  const { daemon, requests } = await otherClients(directoryUntilExit(), [
    ...['--log-level', 'error', '--tls', 'optional'],
    ...['--max-wrong-passwords', values['max-wrong-passwords']],
  ]);
  const decoy = start('accept');
  const program = `127.0.0.1:${await decoy.line()}`;
  const all = new Map(values.ways.split(',').map((way) => [way, new Map() as Figures]));
  await timesOf(Object.values(requests), 5);
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const [way, figures] of all) {
      for (const [column, attack] of columnsFor(way, program, daemon.address).entries()) {
        const before = processorUs(daemon.processId);
        const times = await underAttack(attack, Object.values(requests), seconds);
        const used = processorUs(daemon.processId) - before;
        const took = attack === undefined ? seconds : seconds + 1;
        note(figures, "the server's processor time, %", column, used / took / 10_000);
        for (const [i, kind] of Object.keys(requests).entries()) {
          for (const percent of [50, 99]) {
            const sorted = times[i] ?? [];
            const figure = sorted[Math.floor((sorted.length * percent) / 100)] ?? 0;
            note(figures, `${kind}, ${percent} of 100 below, ms`, column, figure);
          }
        }
      }
    }
  }
  for (const [way, figures] of all) {
    const rows = [...figures].map(([name, columns]) => [
      name,
      ...columns.map((column) => spreadOf(column).median.toFixed(1)),
    ]);
    const head = [way, 'nobody attacks', 'a program is attacked', 'the server is attacked'];
    process.stdout.write(`${table([head, ...rows])}\n`);
  }
  decoy.child.kill();
  await daemon.kill();
  process.exit();
}

await main();
