import t from 'tap';
import type { Index, Term } from '../../src/base/ids.ts';
import { encodeFrames, encodePart, pageBytes } from '../../src/protocol/commands.ts';
import type { Entry } from '../../src/raft/types.ts';
import { sqlStateFormat } from '../../src/vfs/checkpoint/sql-state-format.ts';

const pages = [{ number: 1, content: Buffer.alloc(pageBytes, 1) }];

function setUp() {
  const unfinished = sqlStateFormat.createGate();
  let index = 0;
  const apply = (data: Buffer, term = 1, type: Entry['type'] = 'command'): boolean => {
    unfinished.applied({ index: ++index as Index, term: term as Term, type, data });
    return !unfinished.isOpen;
  };
  const part = (name: string, number: number, last = false) =>
    encodePart({ name, number, last }, pages);
  return { apply, part, unfinished };
}

t.test('a transaction is unfinished from its first part to its last one', (t) => {
  const { apply, part } = setUp();
  t.notOk(apply(encodeFrames('a', pages)));
  t.ok(apply(part('a', 0)));
  t.ok(apply(part('b', 0)));
  t.ok(apply(part('a', 1, true)));
  t.ok(apply(encodeFrames('c', pages)));
  t.notOk(apply(part('b', 1, true)));
  t.end();
});

t.test('the first entry of another term ends all transactions', (t) => {
  const { apply, part } = setUp();
  t.ok(apply(part('a', 0)));
  t.notOk(apply(Buffer.alloc(8), 2, 'barrier'));
  t.end();
});

t.test('a snapshot of the leader has only whole transactions', (t) => {
  const { apply, part, unfinished } = setUp();
  t.ok(apply(part('a', 0)));
  unfinished.restored();
  t.ok(unfinished.isOpen);
  t.end();
});

t.test('any bytes may be in the log', (t) => {
  const { apply } = setUp();
  for (const bytes of ['', '0105', '0105000000000000', '010500000000000061']) {
    t.notOk(apply(Buffer.from(bytes, 'hex')), bytes);
  }
  t.end();
});
