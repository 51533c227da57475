// Plan: long

import t from 'tap';
import { Archive } from '../../src/archive/format/archive.ts';
import { restore } from '../../src/archive/restore/restore.ts';
import { ArchiveWriter } from '../../src/archive/writer/archive-writer.ts';
import { bufferSizes } from '../../src/archive/writer/buffer-sizes.ts';
import { canCompare } from '../../src/archive/writer/continuity.ts';
import type { Index, ServerId } from '../../src/base/ids.ts';
import { seededRandom } from '../../src/base/random.ts';
import { takeTurns } from '../suites/sim/turns.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { SimulatedBucket } from './simulated-bucket.ts';
import {
  SimulatedDatabases,
  SimulatedLog,
  SimulatedMember,
  writerDefaults,
} from './simulated-cluster.ts';

/**
 * Creates one simulated bucket and a `start` function. Each server that `start` creates is a leader
 * that tries to archive its log to that bucket. It has a log of its own unless it is given one.
 */
function world() {
  const clock = new VirtualClock();
  const random = seededRandom(1);
  const bucket = new SimulatedBucket(clock, random, true);
  const newLog = () => {
    const log = new SimulatedLog(clock, random);
    const write = () => void log.grow().then(() => clock.after(500, write));
    write();
    return log;
  };
  const start = (id: bigint, members: bigint[], log = newLog()) => {
    const source = new SimulatedMember(log, clock, 10);
    source.isLeader = true;
    source.members = members as ServerId[];
    const client = { isAlive: true };
    const writer = new ArchiveWriter({
      ...writerDefaults,
      sizes: bufferSizes(),
      archive: new Archive(bucket.seenBy(client), 'cluster', undefined),
      source,
      newestEntry: async () => log.entries.length as Index,
      self: { server: String(id), address: `server ${id}` },
      otherAddresses: async () => [0, 1, 2, 3].map((other) => `server ${other}`),
      clock,
      wallClockMs: () => log.wallMs,
      startedAt: clock.now(),
      digestDatabases: () => source.digestDatabases(),
      onTimeline() {},
      intervalMs: 1000,
      keepMs: 3_600_000,
      latencyMs: 50,
    });
    const lagMs = () => clock.now() - (writer.progress.completeAt ?? Number.NEGATIVE_INFINITY);
    return { client, log, source, writer, lagMs };
  };
  const run = (ms: number) => {
    const end = clock.now() + ms;
    return takeTurns(() => clock.runNext(end));
  };
  const restoreTo = async (beforeMs: number) => {
    const archive = new Archive(bucket.seenBy({ isAlive: true }), 'cluster', undefined);
    const outcome = restore(archive, { beforeMs }, new SimulatedDatabases(), clock).then(
      ({ timeline }) => `timeline ${timeline}`,
      (error) => error.message,
    );
    await run(20_000);
    return outcome;
  };
  return { start, run, restoreTo };
}

t.test('a dead writer is not reported as writing while nobody can take over', async (t) => {
  const { run, start } = world();
  const first = start(1n, [1n, 2n]);
  await run(15_000);
  const other = start(2n, [1n, 2n], first.log);
  other.source.isLeader = false;
  await run(60_000);
  t.equal(other.writer.progress.writer, 'server 1');
  first.client.isAlive = false;
  await run(20_000);
  t.equal(other.writer.progress.writer, undefined);
});

t.test('a server that was left out of a recovery holds the lease', async (t) => {
  const { restoreTo, run, start } = world();
  const old = start(1n, [0n, 1n, 2n]);
  await run(15_000);
  const recoveredMs = old.log.wallMs;
  const recovered = start(0n, [0n]);
  await run(30_000);
  t.match(
    recovered.writer.progress.problem,
    /^server 1 is writing to the archive but is not a member/,
  );
  t.ok(recovered.lagMs() >= 30_000, "the other cluster's progress does not count");

  old.client.isAlive = false;
  await run(40_000);
  t.match(recovered.writer.progress, { writer: 'server 0', problem: undefined });
  t.ok(recovered.lagMs() < 5000, 'archiving resumes once it stops');

  const laterMs = old.log.wallMs - 10_000;
  t.equal(await restoreTo(recoveredMs - 5000), 'timeline 1');
  t.match(await restoreTo(recoveredMs + 10_000), /^two clusters .* --timeline 2 .* --timeline 1 /);
  t.equal(await restoreTo(laterMs), 'timeline 2');
});

t.test('a holder that died before the recovery is no problem', async (t) => {
  const { run, start } = world();
  const old = start(1n, [0n, 1n, 2n]);
  await run(15_000);
  old.client.isAlive = false;
  const recovered = start(0n, [0n]);
  for (let second = 0; second < 40; second++) {
    await run(1000);
    if (recovered.writer.progress.problem !== undefined) t.fail(recovered.writer.progress.problem);
  }
  t.equal(recovered.writer.progress.writer, 'server 0');
});

t.test(
  'a takeover after the log has been compacted leaves a gap, which a restore names',
  async (t) => {
    const { restoreTo, run, start } = world();
    const { client, log } = start(1n, [0n, 1n, 2n]);
    await run(15_000);
    const beforeMs = log.wallMs - 5000;
    client.isAlive = false;
    const next = start(0n, [0n, 1n, 2n], log);
    await run(5000);
    const withinMs = log.wallMs;
    await run(10_000);
    next.source.takeSnapshot();
    await run(30_000);
    const afterMs = log.wallMs - 5000;

    t.equal(await restoreTo(beforeMs), 'timeline 1');
    t.match(await restoreTo(withinMs), /^the archive is missing the writes between \S+ and \S+: /);
    t.equal(await restoreTo(afterMs), 'timeline 2');
  },
);

t.test('a leader that has the log takes over before a follower that lacks it', async (t) => {
  const { restoreTo, run, start } = world();
  const members = [0n, 1n, 2n];
  const { client, log } = start(1n, members);
  await run(15_000);
  client.isAlive = false;
  await run(10_000);
  const withinMs = log.wallMs;
  const leader = start(0n, members, log);
  const joined = start(2n, members, log);
  const read = joined.source.read.bind(joined.source);
  joined.source.read = async (from, maxBytes) => ({
    ...(await read(from, maxBytes)),
    leads: false,
  });
  joined.source.hear(log.entries.length);
  joined.source.takeSnapshot();
  await run(60_000);

  t.match(leader.writer.progress, { writer: 'server 2', timeline: 1 }, 'the follower writes later');
  t.equal(await restoreTo(withinMs), 'timeline 1');
});

t.test('a log that begins after the last archived transaction cannot be compared', async (t) => {
  const { run, start } = world();
  const { log } = start(1n, [1n]);
  await run(5000);
  const barrier = { type: 'barrier', data: Buffer.alloc(8) };
  const entries = [barrier, log.entries.find(({ type }) => type === 'command'), barrier, barrier];
  const logFrom = (first: number) => ({
    read: async (index: number) => ({
      entries: index < first ? undefined : entries.slice(index - 1),
    }),
  });
  t.equal(await canCompare({ index: 4 }, logFrom(2)), true);
  t.equal(await canCompare({ index: 4 }, logFrom(3)), false);
  t.equal(await canCompare({ index: 5 }, logFrom(1)), false, 'nor can one that is behind');
});
