import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import {
  addTime,
  encodeCommand,
  encodeFrames,
  encodePart,
  timeOf,
} from '../../src/protocol/commands.ts';
import { settingsDatabase } from '../../src/protocol/database-settings.ts';
import { dataFingerprintStep } from '../../src/protocol/report.ts';
import { headBytesOf } from '../../src/vfs/checkpoint/part-in-log.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { drive } from '../support/drive.ts';
import { pagesOf, ScriptedServer } from './scripted-server.ts';

/** Returns a list that collects each commit as "database index time". */
function commitsOf({ machine }: ScriptedServer): string[] {
  const heard: string[] = [];
  machine.commits.subscribe({
    committed: ({ database, index, time }) => heard.push(`${database.name} ${index} ${time}`),
  });
  return heard;
}

function at(timeMs: number, command: Buffer): Buffer {
  addTime(command, timeMs);
  return command;
}

const small = (name: string): Buffer => encodeFrames(name, pagesOf(1));
const part = (number: number, last: boolean): Buffer =>
  encodePart({ name: 'big', number, last }, pagesOf(2).slice(number, number + 1));

t.test('a leader reports each commit with the time that it logged in its last entry', (t) => {
  let nowMs = 100;
  const server = ScriptedServer.leading({ wallClockMs: () => nowMs++ });
  const heard = commitsOf(server);
  server.write('a');
  server.write('big', pagesOf(3));
  server.commit();
  server.write('dropped');
  server.raft.loseLeadership();
  server.raft.lead();
  server.write('a');
  server.commit();
  t.strictSame(server.raft.proposed.map(timeOf), [100, 101, 102, 103, 104]);
  t.strictSame(heard, ['a 1 100', 'big 3 102', 'a 4 104']);
  t.end();
});

t.test('the trace names the proposal of a small transaction, but not each part', (t) => {
  const lines: string[] = [];
  const server = ScriptedServer.leading({ trace: (line) => lines.push(line) });
  server.machine.submit(server.execute('a', pagesOf(1)), 'small');
  server.machine.submit(server.execute('b', pagesOf(3)), 'large');
  t.strictSame(
    lines.filter((line) => line.includes('proposal')),
    ['small: sent as proposal 1'],
  );
  t.end();
});

t.test('a database keeps the time of its last write if an entry has none', (t) => {
  const server = new ScriptedServer();
  const heard = commitsOf(server);
  server.apply(at(100, small('a')), at(101, small('a')));
  server.apply(small('a'));
  t.strictSame(heard, ['a 2 101', 'a 3 0']);
  t.match(server.replica('a'), { changedIndex: 3, lastWriteMs: 101 });
  t.end();
});

t.test('commits are reported in log order, whoever proposed them', (t) => {
  const server = ScriptedServer.leading();
  const heard = commitsOf(server);
  server.write('own');
  const { raft } = server;
  const others = [small('a'), part(0, false), small('b'), at(100, part(1, true)), small('c')];
  raft.apply([
    ...others.map((data) => raft.entry(data, undefined)),
    raft.entry(Buffer.alloc(0), 1),
  ]);
  t.strictSame(heard, ['a 1 0', 'b 3 0', 'big 4 100', 'c 5 0', 'own 6 0']);
  t.end();
});

t.test('a transaction whose pages stay in the log commits with its last part', (t) => {
  const logAccess = { open: () => 3, close: () => {} };
  const server = new ScriptedServer({ store: new PageStore({}, { logAccess }) });
  const heard = commitsOf(server);
  const rest = { segment: { path: 'segment' }, batchAt: 0, batchBytes: 8192, restAt: 64 };
  const inLog = (number: number, last: boolean) => {
    const pages = pagesOf(3).slice(number + 1, number + 2);
    const command = at(100 + number, encodePart({ name: 'big', number, last }, pages));
    return { ...server.raft.entry(command.subarray(0, headBytesOf(command)), undefined), rest };
  };
  server.raft.apply([inLog(0, false)]);
  t.equal(server.replica('big').replicated, false);
  server.raft.apply([server.raft.entry(small('a'), undefined), inLog(1, true)]);
  t.strictSame(heard, ['a 2 0', 'big 3 101']);
  t.equal(server.replica('big').database.committedPageCount, 3);
  t.equal(server.store.memory.sources.pageCount, 2);
  t.end();
});

t.test('changes of the settings are never merged', (t) => {
  const server = new ScriptedServer();
  const heard = commitsOf(server);
  server.apply(small(settingsDatabase), small(settingsDatabase));
  t.equal(heard.length, 2);
  t.end();
});

t.test('at each fingerprint step, the databases reflect exactly the entries so far', (t) => {
  const server = new ScriptedServer();
  const heard = commitsOf(server);
  server.machine.commits.subscribe({ reached: (index) => heard.push(`reached ${index}`) });
  server.apply(...Array(dataFingerprintStep + 1).fill(small('a')));
  t.strictSame(heard, ['a 256 0', 'reached 256', 'a 257 0']);
  t.end();
});

t.test('a subscriber that leaves during a commit takes no other one along', (t) => {
  const server = new ScriptedServer();
  let calls = 0;
  const leave = server.machine.commits.subscribe({
    committed: () => {
      calls++;
      leave();
    },
  });
  const heard = commitsOf(server);
  server.apply(small('a'), small('b'));
  t.strictSame([calls, heard], [1, ['a 1 0', 'b 2 0']]);
  t.end();
});

t.test('a snapshot waits until the subscribers have saved their state', async (t) => {
  const server = new ScriptedServer();
  const events: string[] = [];
  let save = (): void => {};
  server.machine.commits.subscribe({});
  server.machine.commits.subscribe({
    beforeSnapshot: (index) => {
      events.push(`saving ${index}`);
      return new Promise((resolve) => {
        save = resolve;
      });
    },
  });
  server.apply(small('a'));
  const slices = server.machine.takeSnapshot().state.changesSince(undefined);
  const first = slices.next().then(() => events.push('pages'));
  await setImmediate();
  t.strictSame(events, ['saving 1']);
  save();
  await drive(server.clock, first);
});

t.test('an entry that a correct leader does not write stops the server before it', (t) => {
  const frames = { kind: 'frames', name: 'a', time: 0n, truncate: 0, pages: pagesOf(1) } as const;
  const groups = [{ pages: [{ number: 1, hasBase: true }], checksum: 0, block: Buffer.alloc(32) }];
  const entries = [
    [encodeCommand({ ...frames, commit: false }), /part of a transaction/],
    [encodeCommand({ kind: 'delta', name: 'a', time: 0n, groups }), /not supported/],
    [small('big'), /between the parts/],
    [encodeFrames('big', pagesOf(1, 1, 0)), /between the parts/],
  ] as const;
  for (const [entry, reason] of entries) {
    const server = new ScriptedServer();
    server.apply(part(0, false), entry, small('later'));
    t.match(server.machine.stopped, reason);
    t.strictSame([server.machine.appliedIndex, server.machine.mismatchIndex], [1, undefined]);
  }
  t.end();
});

t.test('a bug is thrown, instead of being blamed on the entry', (t) => {
  const { machine, raft } = ScriptedServer.leading();
  t.throws(() => raft.apply([raft.entry(Buffer.alloc(0), 1)]), /in the order they were made/);
  t.equal(machine.stopped, undefined);
  t.end();
});

t.test('the next entries wait while an arriving transaction is being spilled', (t) => {
  const server = new ScriptedServer();
  t.equal(server.machine.untilCapacity(), undefined);
  server.apply(part(0, false));
  const spilled = Promise.resolve();
  server.replica('big').database.untilCapacity = () => spilled;
  t.equal(server.machine.untilCapacity(), spilled);
  t.end();
});
