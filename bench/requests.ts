/**
 * Measures the CPU time per request in a session, with no sockets, disk or other servers:
 *
 *   node --import=tsx bench/requests.ts [SECONDS] [WORKLOAD ...]
 *
 * Add --cpu-prof to get a profile. With --on-demand, each line on stdin triggers a measurement of
 * one workload for SECONDS, and only the microseconds are printed. This lets another program
 * alternate between two versions.
 */

import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { anybody } from '../src/gateway/access/access.ts';
import { Gateway } from '../src/gateway/gateway.ts';
import { defaultSessionLimits } from '../src/gateway/ports/limits.ts';
import type { RequestLoop } from '../src/gateway/request-loop.ts';
import { SqlStateMachine } from '../src/replica/state-machine.ts';
import { PageServer } from '../src/run/server/page-server.ts';
import { nodeClock } from '../src/runtime/process/node-clock.ts';
import { ThreadPool } from '../src/sql/thread/thread-pool.ts';
import { loadEngine } from '../src/sql-loader/engine-loader.ts';
import { ServerStatistics } from '../src/statistics/server-statistics.ts';
import { PageStore } from '../src/vfs/page-store.ts';
import { FakeConsensus, selfId } from '../test/support/fake-consensus.ts';
import { plainReport } from '../test/support/plain-report.ts';
import { handshake, type Parameter, request } from '../test/support/wire.ts';

const seconds = Number(process.argv[2] ?? 1);
const isOnDemand = process.argv.includes('--on-demand');
const wanted = process.argv.slice(3).filter((name) => name !== '--on-demand');
const rows = 10_000;

const store = new PageStore();
const machine = new SqlStateMachine({
  clock: nodeClock,
  store,
  limits: { maxDatabases: 10, maxSpeculativeTransactions: 1000, maxSpeculativePages: 100_000 },
  onStopped: (reason) => {
    throw new Error(reason);
  },
});
const consensus = new FakeConsensus();
consensus.machine = machine;
machine.proposeTo(consensus);
consensus.committing = false;
const gateway = new Gateway({
  leases: new PageServer(machine, nodeClock),
  observe: new ServerStatistics({ clock: nodeClock, machine, maxBytes: 8 << 20 }).observe,
  machine,
  consensus,
  clock: nodeClock,
  // `slowStatementMs` is set to the daemon's default of 1000 ms.
  limits: { ...defaultSessionLimits, slowStatementMs: 1000, budgetMs: 60_000 },
  engine: loadEngine('sqlite-wasm')(),
  replaceEngine: () => Promise.reject(new Error('SQLite failed')),
  server: { id: selfId, failureDomain: 0n },
  cluster: {
    findLeader: async () => undefined,
    memberLogs: async () => [],
    newestEntry: async () => machine.newestEntry,
    report: plainReport,
    serverAt: async () => undefined,
    isConnected: async () => false,
  },
  onSlowStatement: () => {},
  onClientMemoryFull: () => {},
  sqlThreads: new ThreadPool({
    createThread: () => {
      throw new Error('a statement took long');
    },
    clock: nodeClock,
    store,
    maxThreads: 1,
  }),
});
consensus.lead();

/** Returns this thread's CPU time, in nanoseconds. */
function threadNs(): number {
  return Number(readFileSync('/proc/thread-self/schedstat', 'utf8').split(' ')[0]);
}

let received = 0;
let written = 0;

function connect(): RequestLoop {
  const output = {
    client: 'a benchmark',
    write: (bytes: Uint8Array) => {
      received++;
      written += bytes.length;
      return true;
    },
    bufferedBytes: 0,
    readNow: () => Buffer.alloc(0),
    pauseReading: () => {},
    resumeReading: () => {},
    close: () => {
      throw new Error('the session was closed');
    },
    becomePeer: () => {},
  };
  const session = gateway.accept(output, anybody);
  session.receive(handshake);
  session.receive(request.open('bench'));
  return session;
}

async function exec(session: RequestLoop, sql: string, ...values: Parameter[]): Promise<void> {
  session.receive(request.execSql(sql, values));
  // On a busy machine, the request may yield to the event loop before it proposes its write.
  while (session.session.task.busy) {
    await new Promise((resolve) => setImmediate(resolve));
    consensus.commit();
  }
  consensus.proposed.length = 0;
}

const session = connect();
const others = Array.from({ length: 64 }, connect);
await exec(session, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT, n INTEGER)');
await exec(
  session,
  `WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < ${rows})
   INSERT INTO t SELECT x, 'value number ' || x || ' with some more text to make a row that is as long as the ones of the load program: a hundred', x FROM c`,
);

const text = '0123456789'.repeat(10);
const pointRead = 'SELECT v FROM t WHERE id = ?';
const insert = 'INSERT INTO t(v, n) VALUES(?, ?)';
const prepared = (sql: string): void => {
  for (const one of [session, ...others]) one.receive(request.prepare(sql));
};
prepared(pointRead);
prepared(insert);
prepared('SELECT id, v, n FROM t WHERE id > ? LIMIT 1000');
prepared('UPDATE t SET n = n + 1 WHERE id = ?');
prepared('BEGIN');
prepared('COMMIT');

let count = 0;
const id = (): bigint => BigInt(((count++ * 7919) % rows) + 1);

/**
 * The workloads that send their requests to 64 sessions in rotation, rather than to a single
 * session.
 */
const ofMany: ReadonlySet<string> = new Set([
  'read by 64 sessions, prepared',
  'read by 64 sessions',
  'nine reads and an update by 64 sessions, prepared',
  'insert by 64 sessions, prepared',
  'range of 1000 rows by 64 sessions, prepared',
]);

/** Each function builds its workload's next request. */
const workloads: Readonly<Record<string, () => Buffer>> = {
  'read, prepared': () => request.query(0, [id()]),
  read: () => request.querySql(pointRead, [id()]),
  'range of 1000 rows, prepared': () => request.query(2, [id() % 9000n]),
  'insert, prepared': () => request.exec(1, [text, 1n]),
  insert: () => request.execSql(insert, [text, 1n]),
  'update, prepared': () => request.exec(3, [id()]),
  'read by 64 sessions, prepared': () => request.query(0, [id()]),
  'read by 64 sessions': () => request.querySql(pointRead, [id()]),
  'nine reads and an update by 64 sessions, prepared': () =>
    count % 10 === 0 ? request.exec(3, [id()]) : request.query(0, [id()]),
  'insert by 64 sessions, prepared': () => request.exec(1, [text, 1n]),
  'range of 1000 rows by 64 sessions, prepared': () => request.query(2, [id() % 9000n]),
  'transaction, prepared': inTransaction(() => request.exec(1, [text, 1n])),
  'updates in a transaction, prepared': inTransaction(() => request.exec(3, [id()])),
  'reads in a transaction, prepared': inTransaction(() => request.query(0, [id()])),
};

/**
 * Returns a workload of BEGIN, ten requests from `make`, and COMMIT. The reported time is the
 * average over these twelve requests.
 */
function inTransaction(make: () => Buffer): () => Buffer {
  let made = 0;
  return () => {
    const step = made++ % 12;
    return step === 0 || step === 11 ? request.exec(step === 0 ? 4 : 5, []) : make();
  };
}

for (const [name, make] of Object.entries(workloads)) {
  if (wanted.length > 0 && !wanted.includes(name)) continue;
  // Encode the requests in advance, so that the client's work is not included in the measurement.
  const requests = Array.from({ length: 1200 }, make);
  const sessions = ofMany.has(name) ? others : [session];
  const run = async (forMs: number): Promise<number> => {
    let done = 0;
    const end = performance.now() + forMs;
    for (;;) {
      for (const one of requests) {
        // Stop only between transactions, so that the next run does not begin inside one.
        if (done % 12 === 0 && performance.now() >= end) return done;
        const next = sessions[done % sessions.length] ?? session;
        next.receive(one);
        if (consensus.waiting.length > 0) {
          consensus.commit();
          consensus.proposed.length = 0;
        }
        while (next.session.task.busy) await new Promise((resolve) => setImmediate(resolve));
        done++;
      }
    }
  };
  const measure = async (): Promise<{ done: number; micros: number }> => {
    const before = threadNs();
    const done = await run(seconds * 1000);
    return { done, micros: (threadNs() - before) / 1000 / done };
  };
  if (isOnDemand) {
    for await (const line of createInterface({ input: process.stdin })) {
      // Publish the line read from stdin as the global `turn`. Code that a developer temporarily
      // adds to the server can read it to choose which implementation the next measurement runs.
      Object.assign(globalThis, { turn: line });
      process.stdout.write(`${(await measure()).micros}\n`);
    }
    break;
  }
  await run(seconds * 500);
  received = 0;
  written = 0;
  const { done, micros } = await measure();
  process.stdout.write(
    `${name.padEnd(50)} ${micros.toFixed(2).padStart(8)} us   ${(written / done) | 0} bytes in ${(received / done).toFixed(1)} writes\n`,
  );
}
process.exit(0);
