// Plan: long, downloads

import { createHash } from 'node:crypto';
import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { daemonCommand, temporaryDirectory } from '../../support/daemon.ts';
import { freePort, startServer } from '../../support/server-process.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { handshake, type Received, request, WireConnection } from '../../support/wire.ts';
import { describeResponse } from '../compat/describe.ts';
import { masked } from '../compat/replay.ts';
import { cNodeCommand, cNodeMissing } from './c-node.ts';
import { connectionCount, type Step, sessionOf } from './random-sessions.ts';

const seed = testSeed;
const sessions = numberSetting('DIFFERENTIAL_SESSIONS', { short: 5, full: 5, nightly: 30 });

const timeoutMs = 120_000 + sessions * 5000;
t.setTimeout(timeoutMs);

const done = Buffer.alloc(8, 0xff);

t.test(
  'dqlited answers random sessions as the C library does',
  { skip: cNodeMissing() ?? false, timeout: timeoutMs },
  async (t) => {
    const directories = [await temporaryDirectory(t), await temporaryDirectory(t)] as const;
    const theirs = await startServer(
      cNodeCommand({ directory: directories[0], port: await freePort() }),
    );
    t.teardown(() => theirs.kill());
    // Disable the busy timeout, because the C library 1.11.1 does not wait for the write lock.
    const flags = ['--busy-timeout', '0'];
    const ours = await startServer(
      daemonCommand({ directory: directories[1], port: await freePort(), flags }),
    );
    t.teardown(() => ours.kill());

    let responses = 0;
    let refusals = 0;
    for (let i = 0; i < sessions; i++) {
      const steps = sessionOf(seededRandom(seed + i));
      const database = `session-${i}`;
      const [expected, actual] = await Promise.all([
        play(theirs.port, database, steps),
        play(ours.port, database, steps),
      ]);
      const validated = expected.findIndex((response, j) => isValidated(response, actual[j] ?? ''));
      if (validated >= 0) expected.length = validated;
      const refused = expected.findIndex((response, j) =>
        isRefusedThere(response, actual[j] ?? ''),
      );
      if (refused >= 0) {
        refusals++;
        expected.length = refused;
      }
      responses += expected.length;
      const at = expected.findIndex((response, j) => !isSame(steps[j], response, actual[j] ?? ''));
      if (at >= 0) {
        const lines = steps.slice(0, at + 1).map(({ connection, text }) => `${connection} ${text}`);
        t.equal(actual[at], expected[at], `TEST_SEED=${seed + i}\n${lines.join('\n')}`);
        break;
      }
    }
    t.comment(`${sessions} sessions, ${responses} answers, TEST_SEED=${seed}`);
    t.ok(responses > sessions);
    // Tolerate a few writes that only the C library rejects, about one per 50 sessions. There would
    // be many more if dqlited let two clients write at once.
    t.ok(refusals <= 1 + sessions / 50, `${refusals} writes were only refused by the C library`);
  },
);

/** Sends all steps to a server, and returns its responses, one line each. */
async function play(port: number, database: string, steps: readonly Step[]): Promise<string[]> {
  const wires: WireConnection[] = [];
  for (let i = 0; i < connectionCount; i++) {
    const wire = await WireConnection.connect(port);
    wire.send(Buffer.concat([handshake, request.open(database)]));
    await wire.receive();
    wires.push(wire);
  }
  const responses: string[] = [];
  for (const { connection, message, text } of steps) {
    const wire = wires[connection];
    wire?.send(message);
    responses.push(wire === undefined ? '' : await responseOf(wire));
    // Only dqlited aborts the transaction of a failed script, so roll it back on both servers.
    if (/^(BEGIN|SAVEPOINT a);/.test(text) && responses.at(-1)?.startsWith('FAILURE')) {
      wire?.send(request.execSql('ROLLBACK'));
      await wire?.receive();
    }
  }
  for (const wire of wires) wire.destroy();
  return responses;
}

/** Receives one response, including all of its row batches. */
async function responseOf(wire: WireConnection): Promise<string> {
  const batches: string[] = [];
  for (;;) {
    const received = await wire.receive();
    batches.push(lineOf(received));
    const isPart =
      received.kind === 'message' &&
      received.bytes[4] === 7 &&
      !received.bytes.subarray(-8).equals(done);
    if (!isPart) return batches.join(' ');
  }
}

/** Formats a response on one line, with a hash that reveals any difference in its bytes. */
function lineOf(received: Received): string {
  const line = describeResponse(received);
  if (received.kind !== 'message') return line;
  return `${line} ${createHash('sha1').update(masked(received.bytes)).digest('hex').slice(0, 8)}`;
}

/**
 * Detects the rare case in which C dqlite 1.11 rejects a write because another client has a read
 * transaction open, or because of a stale schema. The databases then diverge, so the rest of the
 * session cannot be compared.
 */
function isRefusedThere(expected: string, actual: string): boolean {
  const refused = /^FAILURE (5 "database is locked"|1 "\w+ \w+ already exists")/;
  return refused.test(expected) && actual.startsWith('RESULT');
}

const busy = /^FAILURE (5|517) "database is locked"/;

/**
 * Detects a write that C dqlite rejects for its stale snapshot, and that dqlited runs because the
 * transaction's reads are still valid. The databases diverge here too.
 */
function isValidated(expected: string, actual: string): boolean {
  return expected.startsWith('FAILURE 517 ') && !busy.test(actual);
}

/**
 * Returns whether two responses are equal, or differ only in the ways that C dqlite 1.11 and 1.18
 * differ. dqlited follows 1.18.
 */
function isSame(step: Step | undefined, expected: string, actual: string): boolean {
  if (expected === actual) return true;
  // When a query fails during execution, C dqlite 1.11 sends the column count and the first column
  // name instead of the error code and message.
  const isWrongFailure = /^FAILURE ([02-4] |1 "\w+" |5 (?!"database is locked"))/.test(expected);
  if (isWrongFailure) return actual.startsWith('FAILURE');
  // C dqlite 1.11 reports a schema change (code 17) for a statement that does not compile at all.
  if (expected.startsWith('FAILURE 17 ')) return textOf(expected) === textOf(actual);
  // If two errors apply, each server may report a different one.
  if (busy.test(expected)) return actual.startsWith('FAILURE');
  if (expected.startsWith('FAILURE')) return busy.test(actual);
  // A write that finds the database locked resets the connection's count of affected rows to 0 in C
  // dqlite 1.11, but leaves it unchanged in dqlited. The next statement that is not a write reports
  // that count, so tolerate a difference there.
  const [rowid] = /^RESULT -?\d+ 0 /.exec(expected) ?? [];
  const isWrite = /^(run )?(INSERT|REPLACE|UPDATE|DELETE|WITH)/.test(step?.text ?? '');
  return rowid !== undefined && !isWrite && actual.startsWith(rowid.slice(0, -2));
}

function textOf(failure: string): string | undefined {
  return /^FAILURE \d+ (".*")/.exec(failure)?.[1];
}
