import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { encodeNote } from '../../src/protocol/annotation.ts';
import {
  decodeCommand,
  isAnnotatedCommand,
  transactionCountOf,
} from '../../src/protocol/commands.ts';
import {
  allIds,
  decodeReuseNote,
  emptyNote,
  idOfKey,
  maxNotedRanges,
  ReuseRecorder,
} from '../../src/undo/recording/reuse-note.ts';

const fixture = (name) => readFileSync(join(import.meta.dirname, '../fixtures', name));

t.test('the stored transaction count is still read', async (t) => {
  const [counted, older] = ['undo/three-transactions.bin', 'page-deltas/command.bin'].map(fixture);
  t.strictSame([counted, older].map(transactionCountOf), [3, undefined]);
  t.strictSame([counted, older].map(isAnnotatedCommand), [true, false]);
  t.match(decodeCommand(counted), { kind: 'frames', name: 'app' });
});

t.test('the stored reuse note is still read', async (t) => {
  const command = fixture('undo/reuse-note.bin');
  const id = idOfKey([Buffer.from('é'), 2, 2.5, -3n]);
  t.match(decodeCommand(command), { kind: 'open', name: 'app' });
  t.strictSame(decodeReuseNote(command), [
    {
      name: 't',
      isSpanned: false,
      ranges: [
        [2n, 3n],
        [-7n, -7n],
      ],
    },
    { name: 'pairs', isSpanned: true, ranges: [[id, id]] },
  ]);
  t.equal(decodeReuseNote(command.subarray(0, 16)), undefined, 'a C server writes none');
  t.equal(decodeReuseNote(encodeNote('app', '{"format":2}', Buffer.alloc)), undefined);
});

t.test('a note is written only if an id may be reused, and its size is bounded', async (t) => {
  const recorder = new ReuseRecorder();
  recorder.insert('t', [1n, 1n]);
  recorder.remove('t', [1n, 1n]);
  recorder.insert('t', [2n, 2n]);
  recorder.insert('other', [1n, 1n]);
  t.equal(recorder.text(), emptyNote);
  recorder.remove('t', allIds);
  const last = BigInt(4 * maxNotedRanges);
  for (let id = 0n; id <= last; id += 2n) recorder.insert('t', [id, id]);
  t.strictSame(JSON.parse(recorder.text()).tables[0].ranges, [['0', String(last)]]);
});
