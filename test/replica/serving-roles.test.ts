import t from 'tap';
import { headOf } from '../../src/protocol/snapshot-content.ts';
import type { Transition } from '../../src/raft/events.ts';
import { drive } from '../support/drive.ts';
import { ScriptedServer } from './scripted-server.ts';

/** Creates a server, and a function that returns what its listener has heard since the last call. */
function listenedTo() {
  const server = new ScriptedServer();
  const events: string[] = [];
  const unlisten = server.machine.listen({
    leadershipReady: () => events.push('ready'),
    leadershipLost: () => events.push('lost'),
    followingEnded: () => events.push('ended'),
  });
  return { server, unlisten, heard: () => events.splice(0).join(' '), ...server };
}

function roleOf({ machine, store }: ScriptedServer): string {
  const { follows, leadershipPending, leadingTerm, refusesWrites, transferring } = machine;
  const roles = { follows, leadershipPending, leadingTerm, refusesWrites, transferring };
  const all = { ...roles, writable: store.leading, full: store.refusesWrites };
  return Object.keys(all)
    .filter((name) => all[name])
    .join(' ');
}

function restore({ clock, machine }: ScriptedServer): Promise<void> {
  const bytes = headOf(0);
  const data = {
    sizeBytes: bytes.length,
    release: () => {},
    async *chunks() {
      yield bytes;
    },
  };
  const meta = { index: 7, term: 1, configuration: { servers: [] }, configurationIndex: 0 };
  return drive(clock, machine.restore({ meta, data }));
}

const leader = { id: 2n, address: 'elsewhere' };

t.test('the Raft state decides what a server may serve, and when its startup ends', (t) => {
  const ready = { state: 'leader', ready: true, leader } as const;
  const states: [Partial<Transition>, role: string, hasStarted: boolean][] = [
    [{ state: 'candidate' }, 'follows', false],
    [{ leader }, 'follows', true],
    [{ leader, isWitness: true }, '', true],
    [{ state: 'leader', leader }, 'leadershipPending', false],
    [ready, 'leadingTerm writable', true],
    [{ ...ready, isWitness: true }, '', true],
    [{ ...ready, transferring: true }, 'leadingTerm transferring writable', true],
    [{ ...ready, refusesWrites: true }, 'leadingTerm refusesWrites writable full', true],
  ];
  for (const [state, role, hasStarted] of states) {
    const server = new ScriptedServer();
    t.equal(roleOf(server), '', 'nothing is served while Raft loads its log');
    server.raft.become({ term: 1, ...state });
    t.strictSame([roleOf(server), server.store.repeatedLog.isOver], [role, hasStarted]);
  }
  t.end();
});

t.test('a listener hears once that leadership is ready, and nothing after it has left', (t) => {
  const { heard, machine, raft, unlisten } = listenedTo();
  let transitions = 0;
  machine.listen({ transition: () => transitions++ });
  raft.lead();
  raft.become({ transferring: true });
  t.equal(heard(), 'ready');
  unlisten();
  raft.loseLeadership();
  t.equal(heard(), '');
  t.equal(transitions, 3);
  t.end();
});

t.test('a stopped server serves nothing, whatever Raft reports later', (t) => {
  for (const [start, event] of [
    ['lead', 'lost'],
    ['loseLeadership', 'ended'],
  ] as const) {
    const { heard, machine, raft, server } = listenedTo();
    raft[start]();
    heard();
    machine.stop('broken');
    t.strictSame([heard(), roleOf(server)], [event, '']);
    raft[start]();
    t.strictSame([heard(), roleOf(server)], ['', '']);
  }
  t.end();
});

t.test('a follower serves no reads during a restore, and reports the new state', async (t) => {
  const { heard, machine, raft, server } = listenedTo();
  const replaced: number[] = [];
  machine.commits.subscribe({});
  machine.commits.subscribe({ replaced: ({ index }) => replaced.push(index) });
  raft.loseLeadership();
  const restored = restore(server);
  t.strictSame([heard(), roleOf(server)], ['ended', '']);
  await restored;
  t.strictSame([heard(), roleOf(server)], ['', 'follows']);
  t.strictSame(replaced, [7]);
  t.strictSame(machine.newestEntry, { index: 7, term: 1 });
});

t.test('a server that is elected during a restore leads only after it', async (t) => {
  const { heard, raft, server } = listenedTo();
  const restored = restore(server);
  raft.lead();
  t.strictSame([heard(), roleOf(server)], ['ended', 'leadershipPending']);
  await restored;
  t.strictSame([heard(), roleOf(server)], ['ready', 'leadingTerm writable']);
});
