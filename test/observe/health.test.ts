import t from 'tap';
import type { Index, ServerId, Term } from '../../src/base/ids.ts';
import { type HealthFacts, healthOf } from '../../src/observe/health.ts';
import { toleratedFailures } from '../../src/observe/status-report.ts';
import type { Transition } from '../../src/raft/events.ts';
import type { RaftStatus } from '../../src/raft/status.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';

const transition: Transition = {
  state: 'follower',
  term: 3 as Term,
  leader: { id: 2n as ServerId, address: 'b:1' },
  ready: false,
  transferring: false,
  configuration: { servers: [] },
};

const follower: HealthFacts = {
  transition,
  raft: { clusterCommit: 9000 as Index } as RaftStatus,
  leader: transition.leader,
  noLeaderBecause: undefined,
  stoppedBecause: undefined,
  restoring: false,
  appliedIndex: 8990,
};

t.test('a server is ready when it knows a leader and keeps up', (t) => {
  const failed = (facts: Partial<HealthFacts>): string[] => {
    const { ready, checks } = healthOf({ ...follower, ...facts });
    const names = checks.filter(({ ok }) => !ok).map(({ name }) => name);
    t.equal(ready, names.length === 0);
    return names;
  };
  t.same(failed({}), []);
  t.same(failed({ appliedIndex: 100 }), ['log']);
  t.same(failed({ raft: undefined }), ['log']);
  t.same(failed({ leader: undefined, noLeaderBecause: 'an election is under way' }), ['leader']);
  t.same(failed({ restoring: true }), ['databases']);
  t.same(failed({ stoppedBecause: 'an entry is damaged' }), ['databases']);
  const elected = { ...transition, state: 'leader' } as const;
  t.same(failed({ transition: elected }), ['leader'], 'it has not applied the log yet');
  t.same(failed({ transition: { ...elected, ready: true } }), []);
  t.end();
});

t.test('how many more failures a cluster survives', (t) => {
  const member = (role: string, change = {}) =>
    ({ role, connected: true, problem: undefined, ...change }) as never;
  const voter = member('voter');
  t.equal(toleratedFailures([voter]), 0);
  t.equal(toleratedFailures([voter, voter, voter, member('standby')]), 1);
  t.equal(toleratedFailures([voter, voter, member('voter', { connected: false })]), 0);
  const behind = member('voter', { problem: 'its disk is full' });
  t.equal(toleratedFailures([voter, voter, voter, voter, behind]), 1);
  t.end();
});

t.test('/readyz and `dqlited health` tell whether a server is ready', async (t) => {
  const daemon = await daemonFor(t);
  const url = `http://${daemon.address}`;
  const ready = await fetch(`${url}/readyz`);
  t.equal(ready.status, 200);
  t.equal(await ready.text(), 'ready\n');
  t.match(await (await fetch(`${url}/readyz?verbose`)).text(), '[+]leader ok: this server leads\n');

  const directory = await temporaryDirectory(t);
  const lonely = await startDaemon({ directory, flags: ['--no-bootstrap'] });
  t.teardown(() => lonely.kill());
  const refused = await fetch(`http://${lonely.address}/readyz`);
  t.equal(refused.status, 503);
  t.match(await refused.text(), /^\[-\]leader failed: this server is not a member.*\n/);
  t.equal((await fetch(`http://${lonely.address}/livez`)).status, 200);

  const health = await dqlited(['health', '--data-dir', directory]);
  t.match(health, { code: 1, out: /leader +NO +this server is not a member/ });
  t.equal((await dqlited(['health', '--live', '--data-dir', directory])).code, 0);
  await lonely.kill();
  t.equal((await dqlited(['health', '--live', '--data-dir', directory])).code, 1);
});
