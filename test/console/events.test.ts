import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { sentenceOf, wordings } from '../../packages/console/src/events.ts';

const longId = '3297041220608546238';
const servers = [
  { id: 2, address: '10.0.0.2:9001' },
  { id: longId, address: '10.0.0.3:9001' },
];

t.test('a log line becomes a sentence', (t) => {
  for (const [message, fields, sentence] of [
    ['another server leads', { term: 4, leader: '2' }, 'Server 2 became the leader.'],
    [
      'role changed',
      { server: longId, from: 'spare', to: 'voter', because: 'a voter is missing' },
      'Server 10.0.0.3:9001 became a voter because a voter is missing.',
    ],
    ['cluster changed', { name: 'ann', kind: 'remove', id: '7' }, 'User ann removed server 7.'],
    [
      'a setting was changed',
      { by: 'nobody', name: 'slowStatement', value: '5' },
      'A client set slow-statement to 5.',
    ],
    [
      'snapshot could not be sent',
      { err: 'the peer hung up.', peer: '2', index: 90 },
      'Snapshot could not be sent (server 2): the peer hung up.',
    ],
    ['constructor', {}, 'Constructor.'],
  ] as const) {
    t.equal(sentenceOf({ message, fields: JSON.stringify(fields) }, servers), sentence);
  }
  t.end();
});

t.test('each wording is for a message that the server logs', (t) => {
  const src = join(import.meta.dirname, '../../src');
  const sources = readdirSync(src, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .map((path) => readFileSync(join(src, path), 'utf8'))
    .join();
  t.same(
    Object.keys(wordings).filter((message) => !sources.includes(`'${message}'`)),
    [],
  );
  t.end();
});
