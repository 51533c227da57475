// Plan: long, both-nodes, downloads

import t from 'tap';
import { verdictOn } from '../../src/run/failures.ts';
import { PageClient } from '../../src/run/page-client.ts';
import { connectTo } from '../../src/runtime/native/endpoints.ts';
import { ServerList } from '../../src/wire/leader.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { lastingPort } from '../support/ports.ts';

t.test('a commit whose server dies', async (t) => {
  const place = { directory: await temporaryDirectory(t), port: await lastingPort() };
  let daemon = await startDaemon(place);
  t.teardown(() => daemon.kill());
  const proxy = await FaultyProxy.before(t, [daemon.address]);
  const servers = new ServerList(proxy.addresses, connectTo);
  const options = {
    servers,
    database: 'app',
    timeoutMs: 120_000,
    maxTransactionMs: Infinity,
    isReachable: () => true,
  };
  const client = new PageClient(options);
  t.teardown(() => client.close());

  const commitDuring = async (action) => {
    await client.begin();
    await client.lock();
    const pages = Buffer.from(await client.read(1, 1));
    proxy.arm({ atText: 'SQLite format 3', losesAnswer: true, action });
    return client.commit({ numbers: [1], pages, isFirst: true, isLast: true });
  };

  const restart = async () => {
    await daemon.kill();
    daemon = await startDaemon(place);
  };
  t.equal(await commitDuring(restart), 'accepted', 'is remembered after a restart');

  await client.begin();
  await client.lock();
  const part = {
    numbers: [1],
    pages: Buffer.from(await client.read(1, 1)),
    isFirst: true,
    isLast: true,
  };
  await restart();
  t.equal(await client.commit(part), 'accepted', 'does not use a connection that has closed');

  const stayDown = () => {
    options.timeoutMs = 1;
    return daemon.kill();
  };
  t.match(await commitDuring(stayDown).catch(verdictOn), { code: 10506, message: /is unknown/ });
  t.match(await client.begin().catch(verdictOn), { code: 14, message: /is unreachable/ });
});
