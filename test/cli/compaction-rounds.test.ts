import t from 'tap';
import { compactCluster } from '../../src/admin/compaction.ts';

/** Plays back rounds, each a problem or the members' states by id, and repeats the last one. */
async function outcomeOf(...rounds: (string | Record<string, string>)[]): Promise<string> {
  const members = await compactCluster(async () => {
    const round = rounds.length > 1 ? rounds.shift() : rounds[0];
    if (typeof round === 'string') return round;
    return Object.entries(round).map(([id, state]) => ({ id, address: id, state }));
  }, 300);
  return members.map(({ id, state }) => `${id} ${state}`).join(', ');
}

t.jobs = 6;
const both = { a: 'done', b: 'done' };
for (const [what, rounds, expected] of [
  [
    'a change of leader only delays the end',
    [{ a: 'working', b: 'done' }, 'no leader', both],
    'a done, b done',
  ],
  [
    'a member that takes its word back is not done',
    [both, { a: 'done', b: 'waiting' }],
    'a done, b waiting',
  ],
  [
    'a member that joins has to finish too',
    [{ a: 'done' }, { a: 'done', b: 'waiting' }],
    'a done, b waiting',
  ],
  [
    'a member that is removed has not finished',
    [{ a: 'done', b: 'working' }, { a: 'done' }],
    'a done, b refused',
  ],
  ['without a leader, nothing is confirmed', [both, 'no leader'], 'a waiting, b waiting'],
]) {
  t.test(what, async (t) => t.equal(await outcomeOf(...rounds), expected));
}

t.test('no round is no success', (t) =>
  t.rejects(outcomeOf('no leader'), /no member has finished/),
);
