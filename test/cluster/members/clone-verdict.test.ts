import t from 'tap';
import { cloneVerdict } from '../../../src/cluster/members/clone-verdict.ts';

const members = [2n, 3n].map((id) => ({ id, address: `old${id}`, role: 'voter' }));
const reportOf = (id, address, more) => ({
  id,
  address,
  cluster: 'c',
  state: 'member',
  run: address,
  ...more,
});
const running = (id, address, more, reaches) => ({
  [address]: { report: reportOf(id, address, more), reaches },
});

/** Returns the verdict of server 1, whose directory was at `old1` until its fifth start. */
function verdictIn(world, { address = 'new1', ...more } = {}) {
  const arrival = { address, starts: 5, index: 100 };
  return cloneVerdict({
    self: { id: 1n, address, arrival, cluster: 'c', run: 'self' },
    former: address === 'old1' ? undefined : 'old1',
    sightings: new Map(Object.entries(world)),
    members,
    listed: [],
    ...more,
  });
}

t.test('a directory is a copy if any member has seen its id get further elsewhere', async (t) => {
  const earlier = [undefined, [4, 900], [5, 99], [5, 100]];
  const later = [
    [5, 101],
    [6, 0],
  ];
  const knowing = (id, seen) =>
    running(id, `old${id}`, {
      milestones: seen && { 1: { address: 'old1', starts: seen[0], index: seen[1] } },
    });
  for (const second of [...earlier, ...later]) {
    for (const third of [...earlier, ...later]) {
      const world = { ...knowing(2n, second), ...knowing(3n, third) };
      const kind = later.includes(second) || later.includes(third) ? 'clone' : 'genuine';
      const kinds = [{}, { listed: ['old2'] }, { address: 'old1' }].map(
        (how) => verdictIn(world, how).kind,
      );
      t.same(kinds, [kind, kind, 'genuine'], `${second} and ${third}`);
    }
  }
});

t.test('a copy cannot catch up by restarting and moving again', async (t) => {
  const left = { address: 'old1', starts: 5, index: 100 };
  const arrival = { address: 'new1', starts: 9, index: 900, departures: [left] };
  const self = { id: 1n, address: 'new1', arrival, cluster: 'c', run: 'self' };
  const kindIf = (seen) =>
    verdictIn(running(2n, 'old2', { milestones: { 1: seen } }), { self }).kind;
  t.same([kindIf(left), kindIf({ ...left, starts: 6 })], ['genuine', 'clone']);
});

t.test('a directory that has lost its count of starts is judged by its log', async (t) => {
  const arrival = { address: 'new1', starts: 0, index: 100, hasLostCount: true };
  const self = { id: 1n, address: 'new1', arrival, cluster: 'c', run: 'self' };
  const kindIf = (index) => {
    const milestones = { 1: { address: 'old1', starts: 5, index } };
    return verdictIn(running(2n, 'old2', { milestones }), { self }).kind;
  };
  t.same([kindIf(100), kindIf(101)], ['genuine', 'clone']);
});

t.test('a move reports the members and the leader that could not check it', async (t) => {
  const second = running(2n, 'old2', { milestones: {} });
  const third = running(3n, 'old3', { milestones: {}, leader: members[0] });
  t.same(verdictIn(second), { kind: 'genuine', unheard: ['old3'], isLeaderless: true });
  t.same(verdictIn({ ...second, ...third }), { kind: 'genuine', unheard: [], isLeaderless: false });
  t.same(verdictIn(second, { address: 'old1' }), { kind: 'genuine' });
});

t.test('only a twin at the old address is an original', async (t) => {
  const beside = (old1) => verdictIn({ ...running(2n, 'old2'), old1 });
  t.same(beside({ report: reportOf(1n, 'old1') }), { kind: 'clone', original: 'old1' });
  for (const more of [{ id: 3n }, { cluster: 'other' }, { run: 'self' }, { isClone: true }])
    t.has(beside({ report: reportOf(1n, 'old1', more) }), { kind: 'genuine' });
  for (const isStalled of [true, false])
    t.match(beside({ isStalled }), { kind: 'unsure', because: /a process at old1/ });
});

t.test('a moved server waits until it finds a member, or a member finds it', async (t) => {
  t.equal(verdictIn({}).kind, 'unsure');
  t.equal(verdictIn({}, { wasDialed: true }).kind, 'genuine');
  t.equal(verdictIn({}, { members: [] }).kind, 'genuine');
  t.equal(verdictIn(running(2n, 'new2'), { listed: ['new2', 'new3'] }).kind, 'genuine');
});

t.test('servers that list only each other share their verdict', async (t) => {
  const listed = ['new2', 'new3'];
  t.match(verdictIn(running(2n, 'old2'), { listed }), { kind: 'unsure', expires: true });
  t.equal(verdictIn(running(2n, 'old2'), { listed, isOverdue: true }).kind, 'genuine');
  const world = { ...running(2n, 'old2'), ...running(2n, 'new2', { isClone: true }) };
  t.match(verdictIn(world, { listed }), { because: /new2, which is a clone/, expires: undefined });
  t.equal(verdictIn(world, { listed: [...listed, 'old2'] }).kind, 'genuine');
});

t.test('a name belongs to the process that the members reach under it', async (t) => {
  const kindIf = (reaches, hasNewHost = true) =>
    verdictIn(running(2n, 'old2', {}, reaches), { address: 'old1', hasNewHost }).kind;
  t.equal(kindIf(reportOf(1n, 'old1'), false), 'clone');
  t.equal(kindIf(reportOf(1n, 'old1', { run: 'self' })), 'genuine');
  t.equal(kindIf('nobody'), 'unsure');
  t.equal(kindIf('nobody', false), 'genuine');
  t.equal(kindIf(undefined), 'genuine', 'an older member cannot look');
});
