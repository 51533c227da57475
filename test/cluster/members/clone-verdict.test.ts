import t from 'tap';
import { cloneVerdict } from '../../../src/cluster/members/joining/clone-verdict.ts';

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
  const lineage = [
    { starts: 5, run: 5 },
    { starts: 6, run: 6, index: 100 },
  ];
  return cloneVerdict({
    self: { id: 1n, address, lineage, cluster: 'c', run: 'self' },
    former: address === 'old1' ? undefined : 'old1',
    sightings: new Map(Object.entries(world)),
    members,
    listed: [],
    ...more,
  });
}

t.test('an outdated directory stays out of a cluster that it was not told to join', async (t) => {
  const seenAt = (address, index) => ({ milestones: { 1: { address, starts: 5, run: 5, index } } });
  const kindIf = (world, how) => verdictIn(world, how).kind;
  const witness = running(2n, 'old2', seenAt('old1', 101));
  t.equal(kindIf(running(2n, 'old2', seenAt('old1', 100))), 'genuine');
  t.equal(kindIf(witness), 'clone');
  t.equal(kindIf(witness, { listed: ['old3'] }), 'genuine', 'it awaits admission');
  t.equal(kindIf(witness, { address: 'old1' }), 'genuine', 'as it does after a rollback');
  t.equal(kindIf(running(2n, 'new2', seenAt('old1', 101)), { listed: ['new2'] }), 'genuine');
  t.equal(kindIf(running(2n, 'old2', seenAt('new1', 101)), { address: 'old1' }), 'clone');
  t.equal(
    kindIf(running(1n, 'old2', seenAt('old2', 101)), { address: 'old1' }),
    'genuine',
    "a copy at a member's address is no witness against its original",
  );
});

t.test('a move reports the members that could not check it', async (t) => {
  const second = running(2n, 'old2', { milestones: {} });
  const third = running(3n, 'old3', { milestones: {} });
  t.same(verdictIn(second), { kind: 'genuine', unheard: ['old3'] });
  t.same(verdictIn({ ...second, ...third }), { kind: 'genuine', unheard: [] });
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
