import { readdir, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { Index, Term } from '../../../src/base/ids.ts';
import { checkOwnAddress } from '../../../src/cluster/members/identity/own-address.ts';
import { type FlagTexts, loadConfig } from '../../../src/settings/config.ts';
import { isFresh } from '../../../src/storage/directory/bootstrap.ts';
import { DataDirectory } from '../../../src/storage/directory/directory.ts';
import { closedSegmentName } from '../../../src/storage/directory/file-names.ts';
import { NodeDisk } from '../../../src/storage/disk/node-disk.ts';
import { encodeSegment } from '../../../src/storage/log/segment.ts';
import { daemonCommand, temporaryDirectory } from '../../support/daemon.ts';
import { establishIdentity } from '../../support/identity.ts';
import { freePort, startServer } from '../../support/server-process.ts';

const disk = new NodeDisk();
const works = async (_address: string): Promise<void> => {};

/** Returns the id and address that a server would get with this directory and these settings. */
async function identify(path: string, flags: FlagTexts, claim = works) {
  const directory = await DataDirectory.open(path);
  try {
    return await establishIdentity(loadConfig(flags, {}), directory, disk, claim);
  } finally {
    await directory.close();
  }
}

t.test('an address that does not work is not written into the data directory', async (t) => {
  const path = await temporaryDirectory(t);
  const refuse = async (address: string): Promise<void> => {
    throw new Error(`${address} does not work`);
  };

  await t.rejects(identify(path, { address: '127.0.0.1:1' }, refuse), {
    message: '127.0.0.1:1 does not work',
  });
  t.strictSame(await readdir(path), ['dqlite-lock']);
  t.match(await identify(path, { address: '127.0.0.2:1' }), { id: 1n, address: '127.0.0.2:1' });
  t.match(
    await identify(path, {}, refuse),
    { id: 1n, address: '127.0.0.2:1' },
    'it is not checked again',
  );
});

t.test('an only member keeps its id at another address', async (t) => {
  const path = await temporaryDirectory(t);
  await identify(path, { address: '127.0.0.1:1' });

  await t.rejects(identify(path, { id: '2' }), { message: /omit --id/ });
  for (const address of ['127.0.0.2:1', '127.0.0.3:1'])
    t.same(await identify(path, { address }), { id: 1n, address });
});

t.test(
  'a server that was alone leaves its own cluster for --cluster or --join, if nobody wrote',
  async (t) => {
    const flags = { address: '10.0.0.1:1', cluster: '10.0.0.1:1,10.0.0.2:1' };
    const path = await temporaryDirectory(t);
    const alone = await identify(path, {});

    const member = await identify(path, flags);
    t.equal(member.address, '10.0.0.1:1');
    t.not(member.id, alone.id);
    t.ok(await isFresh(disk, path));
    t.strictSame((await readdir(path)).sort(), [
      'cluster.yaml',
      'dqlite-lock',
      'info.yaml',
      'join',
    ]);
    t.match(await identify(path, flags), member, 'the next start changes nothing');

    const used = await temporaryDirectory(t);
    await identify(used, {});
    const write = {
      index: 2 as Index,
      term: 1 as Term,
      type: 'command',
      data: Buffer.alloc(8),
    } as const;
    await writeFile(
      join(used, closedSegmentName(write.index, write.index)),
      encodeSegment([write]),
    );
    const before = await readdir(used);
    await t.rejects(identify(used, flags), {
      message: `holds the databases of a standalone server, which is now configured to join a cluster. To bring them into the cluster, run this and start this server first: dqlited recover ${used} --member 1=10.0.0.1:1.`,
    });
    t.strictSame(await readdir(used), before);
  },
);

t.test('a server that has not joined its cluster yet accepts another address', async (t) => {
  const path = await temporaryDirectory(t);
  const first = await identify(path, { address: '127.0.0.1:1', join: 'c:1' });
  t.match(await identify(path, { join: 'c:1' }), first, 'the defaults change nothing');

  const second = await identify(path, { address: '127.0.0.2:1', join: 'c:1' });
  t.equal(second.address, '127.0.0.2:1');
  t.not(second.id, first.id, 'the cluster may know the first id with the first address');
});

t.test('a server that has joined a cluster starts no new cluster without --join', async (t) => {
  const path = await temporaryDirectory(t);
  const spare = await identify(path, { address: '127.0.0.1:1', join: 'c:1' });
  const directory = await DataDirectory.open(path);
  await directory.markJoining(false);
  await directory.close();

  t.match(await identify(path, { address: '127.0.0.1:1' }), spare);
  t.ok(await isFresh(disk, path), 'a spare has no log');
  await t.rejects(identify(path, { address: '127.0.0.2:1' }), {
    message:
      /--confirm-move 127.0.0.2:1, and with the other servers in --cluster or --join.* --new-archive/,
  });
  for (const address of ['127.0.0.2:1', '127.0.0.3:1'])
    t.same(await identify(path, { address, join: 'c:1' }), { id: spare.id, address });
});

t.test(
  'for an address that others cannot reach, the error says what to write instead',
  async (t) => {
    const cases: [string, string | undefined, RegExp][] = [
      ['0.0.0.0:9001', undefined, /write --listen 0\.0\.0\.0:9001 --address HOST:9001,/],
      ['0.0.0.0:9001', '0.0.0.0:9002', /write --address HOST:9001,/],
      ['[::]:9001', undefined, /write --listen \[::\]:9001 --address HOST:9001,/],
      ['10.0.0.1', undefined, /write 10\.0\.0\.1:9001$/],
      ['name.invalid:9001', undefined, /clients cannot reach this server at name\.invalid:9001/],
    ];
    for (const [address, listen, message] of cases) {
      await t.rejects(checkOwnAddress(address, listen), { message }, address);
    }
    for (const address of ['127.0.0.1:9001', '[::1]:9001', 'localhost:9001', '@name']) {
      await t.resolves(checkOwnAddress(address, undefined), address);
    }
  },
);

t.test('after failed starts a server can start with another address', async (t) => {
  const directory = await temporaryDirectory(t);
  const taken = await takenPort(t);
  const port = await freePort();
  const start = (flags: readonly string[]) =>
    startServer(daemonCommand({ directory, port, flags }));

  await t.rejects(start(['--address', `127.0.0.1:${taken}`]), { message: /cannot listen on/ });
  await t.rejects(start(['--address', `name.invalid:${port}`, '--resolve-timeout', '0']), {
    message: /clients cannot reach/,
  });
  await t.rejects(start(['--address', `0.0.0.0:${port}`]), {
    message: /clients cannot connect to 0/,
  });
  const daemon = await start([]);
  t.equal(await daemon.stop(), 0);
});

/** Returns a port that stays occupied until the test ends. */
async function takenPort(t: Test): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  return (server.address() as AddressInfo).port;
}
