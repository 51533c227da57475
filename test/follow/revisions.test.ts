import t from 'tap';
import { parseRevision, Revisions } from '../../src/changes/pages/revisions.ts';

function server() {
  const machine = { newestEntry: { index: 0, term: 0 }, replicas: new Map() };
  const revisions = new Revisions(machine, () => 3);
  const database = {};
  /** Commits version `index` at that index, and returns its revision. */
  const commit = (term: number) => {
    if (term !== machine.newestEntry.term) revisions.termEnded(machine.newestEntry);
    const index = machine.newestEntry.index + 1;
    machine.newestEntry = { index, term };
    revisions.committed({ database, index, version: { number: index } });
    return parseRevision(revisions.newest('0123abcd'));
  };
  return { commit, versionAt: (revision) => revisions.versionAt(database, revision) };
}

t.test('a client gets at most twice the commits that it has missed, and never fewer', async (t) => {
  const { commit, versionAt } = server();
  const all = Array.from({ length: 20_000 }, () => commit(7));
  const wrong = all.filter((revision) => {
    const [missed, sent] = [all.length - revision.index, all.length - versionAt(revision)];
    return !(sent >= missed && sent <= 2 * missed);
  });
  t.strictSame(wrong.slice(0, 3), []);
});

t.test('a revision counts only as far as the two histories agree', async (t) => {
  const [original, restored] = [server(), server()];
  const known = [1, 1, 5, 5, 5].map(original.commit);
  for (const term of [1, 1, 5, 9, 9, 9]) restored.commit(term);
  t.strictSame(known.map(restored.versionAt), [1, 2, 3, undefined, undefined]);
});
