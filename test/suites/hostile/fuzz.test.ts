// Plan: long

import { connect } from 'node:net';
import t from 'tap';
import { type Random, seededRandom } from '../../../src/base/random.ts';
import { daemonFor, errorLines } from '../../support/daemon.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import { ask } from '../../support/web-client.ts';
import { stillServes } from './conversation.ts';
import { databaseNames, FrameSource } from './frames.ts';

const seed = testSeed;
const frames = numberSetting('FUZZ_FRAMES', { short: 1500, full: 1500, nightly: 20_000 });

const timeoutMs = 120_000 + 2 * frames;
t.setTimeout(timeoutMs);

const atOnce = 8;
const statementTimeoutMs = '300';
const framesOfConnection = 24;
const framesBetweenChecks = 5000;
/** Frequent snapshots keep the log short, so the server's memory usage should stay low. */
const flags = [
  ...['--statement-timeout', statementTimeoutMs, '--busy-timeout', '20'],
  ...['--snapshot-threshold', '256', '--snapshot-trailing', '256'],
];
const progressFrames = 100_000;
const maximumResidentBytes = 1 << 30;
/**
 * How long the server may take to respond and close the connection after the client has closed its
 * side.
 */
const closeTimeoutMs = 30_000;

t.test(
  'random frames neither stop the server nor fill its memory',
  { timeout: timeoutMs },
  async (t) => {
    const daemon = await daemonFor(t, flags);
    t.comment(`TEST_SEED=${seed} FUZZ_FRAMES=${frames}`);
    const random = seededRandom(seed);
    const source = new FrameSource(random);
    const begin = performance.now();
    let sent = 0;
    let checkAt = 0;
    while (sent < frames) {
      const batch = Array.from({ length: atOnce }, () => script(source, random));
      await Promise.all(batch.map((one) => play(daemon.port, one)));
      sent += batch.reduce((sum, one) => sum + one.frames, 0);
      if (sent < Math.min(checkAt, frames)) continue;
      checkAt = sent + framesBetweenChecks;
      // The short timeout is meant for endless random statements, not for the test's own.
      await setStatementTimeout(daemon.address, '0');
      await stillServes(daemon.port);
      await deleteDatabases(daemon.port);
      await setStatementTimeout(daemon.address, statementTimeoutMs);
      const resident = daemon.residentBytes();
      if (sent % progressFrames < framesBetweenChecks) {
        t.comment(`${sent} frames, ${Math.round(resident / 2 ** 20)} MiB resident`);
      }
      const errors = errorLines(daemon);
      if (resident > maximumResidentBytes) t.fail(`${resident} bytes after ${sent} frames`);
      if (errors.length > 0) t.same(errors, [], `no error was logged in ${sent} frames`);
      if (!t.passing()) break;
    }
    const seconds = (performance.now() - begin) / 1000;
    const mebibytes = Math.round(daemon.residentBytes() / 2 ** 20);
    t.comment(`${sent} frames, ${Math.round(sent / seconds)}/s, ${mebibytes} MiB resident`);
    t.equal(await daemon.stop(), 0, 'the server stops without an error');
  },
);

async function setStatementTimeout(address: string, body: string): Promise<void> {
  const { status } = await ask(`http://${address}/api/settings/statementTimeout`, {
    method: 'PUT',
    body,
  });
  if (status !== 200)
    throw new Error(`changing the statement timeout failed with status ${status}`);
}

/** Empties the databases, which would otherwise grow throughout the test. */
async function deleteDatabases(port: number): Promise<void> {
  for (const name of databaseNames) {
    const connection = await SqlConnection.open(port, name);
    await beginWriting(connection);
    await connection.exec('PRAGMA delete_database');
    await connection.exec('COMMIT');
    connection.close();
  }
}

/**
 * Begins a write transaction, retrying until the server notices that the previous lock holder has
 * disconnected.
 */
async function beginWriting(connection: SqlConnection): Promise<void> {
  const deadline = performance.now() + closeTimeoutMs;
  for (;;) {
    try {
      await connection.exec('BEGIN IMMEDIATE');
      return;
    } catch (error) {
      const isBusy = error instanceof WireFailure && error.code === 5;
      if (!isBusy || performance.now() > deadline) throw error;
    }
  }
}

/** The actions that one fuzzing connection performs. */
interface Script {
  readonly bytes: Buffer;
  readonly frames: number;
  /** The offsets at which the bytes are split into separate writes. */
  readonly cuts: readonly number[];
  readonly ending: 'end' | 'reset' | 'destroy';
}

/** Generates a random script. */
function script(source: FrameSource, random: Random): Script {
  const count = random.int(1, framesOfConnection);
  const parts = [source.opening()];
  // On one connection in three, a third of the frames are malformed. On the others, only the last
  // frame is.
  const choice = random.int(0, 2);
  for (let i = 0; i < count; i++) {
    parts.push(source.next(choice === 0 ? random.int(0, 2) === 0 : i === count - 1));
  }
  let bytes = Buffer.concat(parts);
  if (random.int(0, 9) === 0) bytes = bytes.subarray(0, random.int(0, bytes.length));
  const cuts = Array.from({ length: random.int(0, 4) }, () => random.int(0, bytes.length));
  const endings = ['end', 'end', 'end', 'reset', 'destroy'] as const;
  const ending = endings[random.int(0, endings.length - 1)] ?? 'end';
  return { bytes, frames: count, cuts: cuts.sort((a, b) => a - b), ending };
}

/** Runs a script and ignores the responses. Resolves once the server has closed the connection. */
function play(port: number, { bytes, cuts, ending }: Script): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    const timer = setTimeout(() => {
      reject(new Error(`the server did not close: ${bytes.toString('hex')}`));
      socket.destroy();
    }, closeTimeoutMs);
    socket.setNoDelay(true);
    socket.on('error', () => {});
    socket.on('close', () => {
      clearTimeout(timer);
      resolve();
    });
    socket.resume();
    let from = 0;
    for (const to of cuts) {
      socket.write(bytes.subarray(from, to));
      from = to;
    }
    socket.write(bytes.subarray(from), () => {
      if (ending === 'end') socket.end();
      else if (ending === 'reset') socket.resetAndDestroy();
      else socket.destroy();
    });
  });
}
