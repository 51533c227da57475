import t from 'tap';
import { encodeFrames, encodePart } from '../../src/protocol/commands.ts';
import { settingsDatabase } from '../../src/protocol/database-settings.ts';
import { fewPages } from '../../src/replica/freed-pages.ts';
import { deletedDatabasePage } from '../../src/vfs/page-one.ts';
import { pagesOf, ScriptedServer } from './scripted-server.ts';

const deletion = [{ number: 1, content: deletedDatabasePage() }];
const firstPart = encodePart({ name: 'a', number: 0, last: false }, pagesOf(2, 1, 3));

t.test('an empty database is removed when its last session closes it', (t) => {
  const { machine } = new ScriptedServer();
  const [first, second] = [machine.open('a'), machine.open('a')];
  t.notOk(first.written);
  machine.close(first);
  t.ok(machine.replicas.has('a'));
  machine.close(second);
  t.notOk(machine.replicas.has('a'));
  t.end();
});

t.test('a database without sessions stays while it has data or a reader', (t) => {
  const uses: Record<string, (server: ScriptedServer) => unknown> = {
    committed: (server) => server.apply(encodeFrames('a', pagesOf(1))),
    uncommitted: (server) => server.write('a'),
    arriving: (server) => server.apply(firstPart),
    read: (server) => server.replica('a').database.pinCommitted(),
  };
  for (const [name, use] of Object.entries(uses)) {
    const server = ScriptedServer.leading();
    const replica = server.machine.open('a');
    use(server);
    server.machine.close(replica);
    t.equal(server.machine.replicas.get('a'), replica, name);
    t.equal(replica.written, name.endsWith('committed'), name);
  }
  t.end();
});

t.test('a database whose only transaction is dropped is removed after the listeners ran', (t) => {
  const server = ScriptedServer.leading();
  const { machine } = server;
  const seen: number[] = [];
  machine.listen({ leadershipLost: () => seen.push(machine.replicas.size) });
  server.write('a');
  machine.close(server.replica('a'));
  server.raft.loseLeadership();
  t.strictSame([...seen, machine.replicas.size], [1, 0]);
  t.end();
});

t.test(
  'a committed deletion ends the lifetime, and removes the database unless it is open',
  (t) => {
    for (const leads of [true, false]) {
      const server = ScriptedServer.leading();
      const commit = (name: string, pages = pagesOf(1)): void => {
        if (leads) server.write(name, pages);
        else server.apply(encodeFrames(name, pages));
        server.commit();
      };
      const [open, closed] = [server.replica('open'), server.replica('closed')];
      const { lifetime } = open;
      for (const name of ['open', 'closed']) commit(name);
      server.machine.close(closed);
      t.strictSame([lifetime.endedBy, open.replicated], [undefined, true]);
      for (const name of ['open', 'closed']) commit(name, deletion);
      t.strictSame([lifetime.endedBy, open.replicated], ['drop', false]);
      t.not(open.lifetime, lifetime);
      t.strictSame([...server.machine.replicas.keys()], ['open']);
    }
    t.end();
  },
);

t.test('the settings of a database are hidden, and are deleted after it', (t) => {
  const server = ScriptedServer.leading();
  server.write('a');
  server.machine.settings.set('a', 'changes', 'on');
  server.commit();
  t.strictSame(
    [...server.machine.visibleReplicas()].map(({ database }) => database.name),
    ['a'],
  );
  server.write('a', deletion);
  t.equal(server.log, `a ${settingsDatabase} a ${settingsDatabase}`);
  t.end();
});

t.test('writers wait while too many pages are uncommitted', (t) => {
  const server = ScriptedServer.leading({ limits: { maxSpeculativePages: 3 } });
  const replica = server.replica('a');
  let admitted = 0;
  replica.onCapacity = () => admitted++;
  server.write('a', pagesOf(1));
  server.write('a', pagesOf(1));
  t.ok(replica.hasCapacity);
  server.write('a', pagesOf(2));
  server.commit(1);
  t.strictSame([replica.hasCapacity, admitted], [false, 0]);
  server.commit(1);
  t.strictSame([replica.hasCapacity, admitted], [true, 1]);
  server.write('a', pagesOf(2));
  server.raft.loseLeadership();
  t.ok(replica.hasCapacity);
  t.end();
});

t.test('a database forgets a wait that has ended', (t) => {
  const server = ScriptedServer.leading();
  const ends: string[] = [];
  for (const { version } of [server.write('a'), server.write('a')]) {
    const wait = server.replica('a').whenCommitted(version, { resume() {}, fail() {} });
    wait.resume = () => ends.push(`${version} committed`);
    wait.fail = () => ends.push(`${version} failed`);
  }
  server.commit(1);
  server.raft.lead();
  server.raft.loseLeadership();
  t.strictSame(ends, ['1 committed', '2 failed']);
  t.end();
});

t.test('a new database is in no snapshot until its last part has arrived', (t) => {
  const server = new ScriptedServer();
  server.apply(firstPart);
  t.notOk(server.replica('a').replicated);
  t.end();
});

t.test('a server that stops leading keeps the parts that it has received from others', (t) => {
  const server = new ScriptedServer();
  server.raft.loseLeadership();
  server.apply(firstPart);
  const { term } = server.raft.latest;
  server.raft.lead(false);
  server.raft.loseLeadership();
  const data = encodePart({ name: 'a', number: 1, last: true }, pagesOf(3, 2).slice(2));
  server.machine.apply([{ entry: { index: 2, term, type: 'command', data }, ticket: undefined }]);
  const { database } = server.replica('a');
  t.strictSame(
    [1, 2, 3].map((number) => database.page(number, database.committed)?.[200]),
    [1, 1, 2],
  );
  t.end();
});

t.test('a mass deletion asks for a snapshot only when no transaction is uncommitted', (t) => {
  const others: Record<string, (server: ScriptedServer) => void> = {
    proposed: (server) => server.write('b'),
    gathering: (server) => server.machine.submit(server.execute('b', pagesOf(1))),
    'held back': (server) => {
      server.raft.become({ refusesWrites: true });
      server.write('b', pagesOf(18));
    },
  };
  for (const [name, other] of Object.entries(others)) {
    let requests = 0;
    const server = ScriptedServer.leading({ batched: true, onDeleted: () => requests++ });
    server.write('a', pagesOf(1, 1, 2 * fewPages));
    server.commit();
    server.write('a', pagesOf(1));
    other(server);
    server.commit(1);
    t.equal(requests, 0, name);
    server.raft.become({ refusesWrites: undefined });
    while (server.machine.committing) server.commit();
    t.equal(requests, 1, name);
  }
  t.end();
});
