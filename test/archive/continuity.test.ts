// Plan: long

import t from 'tap';
import { continuityOf } from '../../src/archive/writer/continuity.ts';

/** Returns a log whose entries all have the same term, as after a restore from copies. */
const logOf = (...contents) =>
  contents.map((text, i) => ({ index: i + 1, term: 1, type: 'change', data: Buffer.from(text) }));

function compare(archived, own) {
  const timeline = { runWith: async () => ({ entries: archived }) };
  const source = { read: async (index) => ({ entries: own.slice(index - 1) }) };
  return continuityOf(timeline, { index: archived.length }, source);
}

t.test('a log continues a timeline only if it has the same entries', async (t) => {
  const archived = logOf('a', 'b');
  t.equal(await compare(archived, logOf('a', 'b', 'c')), 'continues');
  t.equal(await compare(archived, logOf('a')), 'behind');
  t.equal(await compare(archived, logOf('x', 'b', 'c')), 'diverged', 'another history');
});
