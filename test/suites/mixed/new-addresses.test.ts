// Plan: long

import t from 'tap';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { allWell } from '../../support/acknowledgements.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { Listed } from '../../support/listed.ts';
import { Load } from '../../support/load.ts';
import { lastingPort, startServer } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';
import { cNodeCommand, cNodeMissing } from '../interop/c-node.ts';

// Allow extra time, because this test takes several times as long on a busy machine.
t.setTimeout(240_000);

/** Enough writes that every server takes part in replicating some of them. */
const writes = 50;
const cId = 3n;

t.test(
  'a C server continues while both others get new addresses',
  { skip: cNodeMissing() ?? false },
  async (t) => {
    const servers = await Listed.of(t, 2);
    await servers.startAll();
    const port = await lastingPort();
    const directory = await temporaryDirectory(t);
    const c = await startServer(cNodeCommand({ id: Number(cId), port, directory }));
    t.teardown(() => c.kill());
    const untilVoters = async (): Promise<readonly string[]> => {
      let found: readonly string[] = [];
      const members = new Cluster([...servers.addresses, c.address]);
      await until(
        async () => {
          const all = (await members.members(AbortSignal.timeout(30_000))).members;
          found = all.filter(({ role }) => role === 'voter').map(({ address }) => address);
          const wanted = [...servers.addresses, c.address].sort();
          return found.length === 3 && [...found].sort().join() === wanted.join();
        },
        () => `three voters at their addresses, not ${found}`,
      );
      return found;
    };
    await new Cluster(servers.addresses).add(cId, c.address, AbortSignal.timeout(30_000));
    await untilVoters();

    const ports = [await lastingPort(), await lastingPort()];
    const moved = ports.map((one) => `127.0.0.1:${one}`);
    const load = await Load.start([...servers.addresses, ...moved, c.address]);
    t.teardown(() => load.close());
    await load.more(writes);
    await servers.moveAll(ports);
    await servers.startAll();
    await untilVoters();
    await load.more(writes);
    await new Cluster(moved).transfer(cId, AbortSignal.timeout(30_000));
    await load.more(writes);
    await load.stop();
    t.strictSame(await load.check(), allWell, `${load.acknowledged.length} writes`);
    t.ok(c.running);
  },
);
