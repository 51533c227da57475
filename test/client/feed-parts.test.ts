import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import t, { type Test } from 'tap';
import { Database } from '../../src/client/index.ts';

const line = (id: number | undefined, cursor?: string): string => {
  const changes = id === undefined ? [] : [{ table: 't', op: 'insert', key: { id }, new: { id } }];
  return `${JSON.stringify({ cursor, time: 'now', changes })}\n`;
};

/**
 * Returns a client whose server disconnects in the middle of the second commit, and then resends
 * that commit.
 */
async function interruptedClient(t: Test): Promise<Database> {
  const server = createServer((socket) => {
    socket.on('error', () => {});
    socket.once('data', (request) => {
      const isResumed = request.includes('after=a');
      const lines = isResumed
        ? [line(undefined, 'a'), line(2), line(undefined), line(3), line(undefined, 'b')]
        : [line(1, 'a'), line(2)];
      socket.end(`HTTP/1.0 200 OK\r\n\r\n${lines.join('')}`);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const database = new Database({ servers: [`127.0.0.1:${port}`], database: 'app' });
  t.teardown(() => {
    database.close();
    server.close();
  });
  return database;
}

const idsOf = (changes) => changes.map(({ key }) => key.id);

t.test('a commit that starts over has a first part again', async (t) => {
  const parts = [];
  for await (const { changes, cursor, isFirst } of (await interruptedClient(t)).changesInParts()) {
    parts.push([isFirst, idsOf(changes), cursor]);
    if (cursor === 'b') break;
  }
  t.strictSame(parts, [
    [true, [1], 'a'],
    [true, [2], undefined],
    [true, [2], undefined],
    [false, [3], undefined],
    [false, [], 'b'],
  ]);
});

t.test('a whole commit has each change once, although its server was lost', async (t) => {
  const commits = [];
  for await (const { changes, cursor } of (await interruptedClient(t)).changes()) {
    commits.push(idsOf(changes));
    if (cursor === 'b') break;
  }
  t.strictSame(commits, [[1], [2, 3]]);
});
