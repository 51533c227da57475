// Plan: long

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { connect } from '../../../src/client/index.ts';
import { askControl } from '../../../src/observe/control.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { allWell } from '../../support/acknowledgements.ts';
import { program, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { Listed, untilThreeVoters } from '../../support/listed.ts';
import { Load } from '../../support/load.ts';
import { numberSetting } from '../../support/settings.ts';
import { until } from '../../support/until.ts';

// Allow extra time, because this test takes several times as long on a busy machine.
t.setTimeout(400_000);

const run = promisify(execFile);
const witnessIndex = 2;
const rounds = numberSetting('WITNESS_ROUNDS', { short: 1, full: 1, nightly: 4 });

async function started(t: Test) {
  const servers = await Listed.of(t, 3);
  servers.ownFlags.set(witnessIndex, ['--witness']);
  await servers.startAll();
  const { members } = await untilThreeVoters(servers);
  const witness = servers.addresses[witnessIndex] as string;
  const statusOf = (at: number) => askControl(servers.directory(at), 'status', 30_000);
  /** Waits until a server other than the witness is the leader, and returns it. */
  const leader = async (): Promise<number> => {
    let at = witnessIndex;
    await until(
      async () => {
        at = servers.addresses.indexOf(await new Cluster(servers.addresses).leader());
        return at !== witnessIndex;
      },
      () => 'the witness hands over',
    );
    return at;
  };
  return { servers, members, witness, statusOf, leader };
}

t.test('two servers and a witness', async (t) => {
  const { leader, members, servers, statusOf, witness } = await started(t);

  await t.test('a witness serves no clients, and they find the leader', async (t) => {
    const database = await connect({ servers: [witness], database: 'app' });
    await database.exec('CREATE TABLE t (v); INSERT INTO t VALUES (7)');
    await database.close();
    const leading = servers.addresses[await leader()];
    const post = (path: string, body: string, redirect: 'manual' | 'follow') =>
      fetch(`http://${witness}/${path}`, { method: 'POST', body, redirect });
    const pipeline = JSON.stringify({
      requests: [{ type: 'execute', stmt: { sql: 'SELECT v FROM t' } }],
    });
    for (const [path, body] of [
      ['app', 'SELECT v FROM t'],
      ['app/v2/pipeline', pipeline],
    ] as const) {
      const sent = await post(path, body, 'manual');
      t.same([sent.status, sent.headers.get('location')], [307, `http://${leading}/${path}`]);
      t.match(await (await post(path, body, 'follow')).text(), /"v": 7|"value":"7"/);
    }
    const dump = run(program, ['dump', '--from', witness, 'app', '-']);
    await t.rejects(dump, { stderr: /this server is a witness/ });
    t.equal((await statusOf(witnessIndex)).isWitness, true);
    const probes = [`${witness}/readyz`, `${witness}/readyz?sql`, `${leading}/readyz?sql`];
    const statuses = probes.map(async (url) => (await fetch(`http://${url}`)).status);
    t.same(await Promise.all(statuses), [200, 503, 200]);
  });

  await t.test('status says what the cluster survives', async (t) => {
    const { stdout } = await run(program, ['status', '--data-dir', servers.directory(0)]);
    t.match(stdout, /leads, survives the loss of 1 more/);
    t.match(stdout, new RegExp(`${witness} +voter \\(witness\\)`));
    t.match(stdout, 'serves no clients: they need a majority of the voters, and ');
  });

  await t.test('a witness gets no leadership', async (t) => {
    const id = members.find(({ address }) => address === witness)?.id as bigint;
    await t.rejects(new Cluster(servers.addresses).transfer(id), /a witness does not take over/);
  });

  await t.test('no write is lost, also when only the witness has the newest ones', async (t) => {
    const load = await Load.start(servers.addresses, 2);
    t.teardown(() => load.close());
    const caughtUp = async (at: number): Promise<void> => {
      await servers.start(at);
      const { commitIndex } = await statusOf(await leader());
      await until(
        async () => (await statusOf(at)).appliedIndex >= commitIndex,
        () => `server ${at} catches up`,
      );
    };
    for (let round = 0; round < rounds; round++) {
      const first = await leader();
      const second = 1 - first;
      await servers.kill(second);
      await load.more(50);
      await servers.kill(first);
      await servers.start(second);
      await load.more(50);
      t.equal(await leader(), second, 'the witness has handed over');
      await caughtUp(first);
      await servers.kill(witnessIndex);
      await load.more(50);
      await caughtUp(witnessIndex);
    }
    await load.stop();
    t.strictSame(await load.check(), allWell, `${load.acknowledged.length} writes`);
  });
});

t.test('a witness founds no cluster by itself', async (t) => {
  const directory = await temporaryDirectory(t);
  await t.rejects(startDaemon({ directory, flags: ['--witness'] }), /give it --cluster or --join/);
});
