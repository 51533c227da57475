import t from 'tap';
import { cloneVerdict, hasNamesake } from '../../../src/cluster/members/clone-verdict.ts';

const ids = [1n, 2n, 3n];
const recorded = ids.map((id) => ({ id, address: `old${id}`, role: 'voter' }));
const newList = ids.map((id) => `new${id}`);

function running(id, address, { members = recorded, ...more } = {}) {
  const report = { id, address, cluster: 'c', state: 'member', run: address, ...more };
  return { [address]: { report, members } };
}

/** Returns the verdict of server 1. */
function verdictIn(world, listed = newList, address = 'new1', isMoving = true) {
  const self = { id: 1n, address, cluster: 'c', run: 'self' };
  const all = { ...running(1n, address, { run: 'self' }), ...world };
  return cloneVerdict({ self, recorded, listed, isMoving, look: async (at) => all[at] });
}

t.test('with its own list, a server starts only among moved servers alone', async (t) => {
  for (let up = 0; up < 8; up++) {
    for (let states = 0; states < 9; states++) {
      const originals = ids.filter((_, at) => up & (1 << at));
      const siblings = [states % 3, Math.floor(states / 3)].map((n) => ['down', 'up', 'clone'][n]);
      const world = Object.assign(
        {},
        ...originals.map((id) => running(id, `old${id}`)),
        ...siblings.map(
          (state, at) =>
            state !== 'down' &&
            running(ids[at + 1], newList[at + 1], { members: [], isClone: state === 'clone' }),
        ),
      );
      const isMove = up === 0 && siblings.includes('up') && !siblings.includes('clone');
      const expected = originals.includes(1n) ? 'clone' : isMove ? 'genuine' : 'unsure';
      t.equal((await verdictIn(world)).kind, expected, `originals ${originals}; ${siblings}`);
    }
  }
});

t.test('a server has moved if its list leads to a member', async (t) => {
  const second = running(2n, 'old2');
  const grown = running(2n, 'old2', { members: [...recorded, { id: 4n, address: 'old4' }] });
  for (const [world, listed, what] of [
    [second, ['old2'], 'a running member'],
    [second, ['old3'], 'a stopped member'],
    [{ ...second, alias: second.old2 }, ['alias'], 'another name of a member'],
    [{ ...second, ...running(3n, 'new3') }, ['new1', 'new3'], 'a majority that has moved'],
    [grown, ['old4'], 'a later member'],
    [running(2n, 'old1'), ['old1', 'old2'], 'exchanged addresses'],
    [running(1n, 'old1', { cluster: 'other' }), ['old2'], 'another cluster at the old address'],
    [running(1n, 'old1', { run: 'self' }), ['old2'], 'two names of this process'],
  ]) {
    t.same(await verdictIn(world, listed), { kind: 'genuine' }, what);
  }
});

t.test('a server that was added under another name needs no list', async (t) => {
  t.same(await verdictIn(running(2n, 'old2'), [], 'new1', false), { kind: 'genuine' });
});

t.test('the members reveal an original that has the same name as its clone', async (t) => {
  const self = { id: 1n, address: 'old1', cluster: 'c', run: 'self' };
  const isRevealedBy = (more) =>
    hasNamesake(self, ['old1', 'old2', 'old3'], async (member) => {
      if (member !== 'old3') throw new Error('down');
      return running(1n, 'old1', more).old1.report;
    });
  t.ok(await isRevealedBy({}));
  for (const more of [{ run: 'self' }, { cluster: 'other' }, { isClone: true }, { address: 'far' }])
    t.notOk(await isRevealedBy(more), JSON.stringify(more));
});

t.test('a frozen process or a C server at the old address may be the original', async (t) => {
  for (const old1 of [{}, { members: recorded }]) {
    t.match(await verdictIn({ old1 }, ['old2']), { kind: 'unsure', because: /a process at old1/ });
  }
});

t.test('the members with a leader decide which of two twins is the original', async (t) => {
  const members = [{ id: 1n, address: 'far' }, ...recorded.slice(1)];
  const leader = recorded[1];
  const seenBy = (view) =>
    verdictIn({ ...running(1n, 'far'), ...running(2n, 'old2', view) }, ['far'], 'old1');
  t.same(await seenBy({ members, leader }), { kind: 'clone', original: 'far' });
  t.same(await seenBy({ members }), { kind: 'genuine' });
  t.same(await seenBy({ leader }), { kind: 'genuine' });
});
