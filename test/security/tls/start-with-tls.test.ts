// Plan: long

import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { dqlited } from '../../support/command-line.ts';
import { program, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { type ServerProcess, startServer } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';

t.setTimeout(300_000);

/**
 * Returns three loopback addresses that no other test uses, so that servers can use the default
 * port.
 */
function hostsFor(t: Test): [string, string, string] {
  const [a = 0, b = 0] = createHash('sha256').update(`${process.pid} ${t.name}`).digest();
  const host = (i: number): string => `127.${1 + (a % 254)}.${b}.${i}`;
  return [host(1), host(2), host(3)];
}

/**
 * Starts a server with the command that a user would type, as if on a machine with its own data
 * directory.
 */
async function start(t: Test, args: readonly string[], dataDir: string): Promise<ServerProcess> {
  const environment = { DQLITED_DATA_DIR: dataDir };
  const server = await startServer({
    command: program,
    args,
    port: 9001,
    ready: 'ready',
    environment,
  });
  t.teardown(() => server.kill());
  return server;
}

/**
 * Waits until three servers are voters. Checks that the cluster serves the operator, but no client
 * without a certificate.
 */
async function checkCluster(t: Test, first: string, certificates: string): Promise<void> {
  const own = ['--servers', `${first}:9001`, '--tls-dir', join(certificates, 'ops')];
  let listed = '';
  await until(
    async () => {
      listed = (await dqlited(['cluster', 'list', '--json', ...own])).out;
      return (listed.match(/"role": "voter"/g) ?? []).length === 3;
    },
    () => listed,
  );
  t.match(await dqlited(['sql', ...own, 'app', 'SELECT 40 + 2']), { code: 0, out: /42/ });
  t.match(await dqlited(['sql', '--servers', `${first}:9001`, 'app', 'SELECT 1']), { code: 1 });
}

t.test('the commands that `cert init` prints make a cluster with TLS', async (t) => {
  const root = await temporaryDirectory(t);
  const [certificates, hosts] = [join(root, 'certs'), hostsFor(t)];

  const { err } = await dqlited(['cert', 'init', '--dir', certificates, ...hosts]);
  const commands = [...err.matchAll(/^ {2}dqlited (start .*)$/gm)].map(([, args = '']) => args);
  t.equal(commands.length, 3, 'one for each server');
  const servers = await Promise.all(
    commands.map((command, i) => start(t, command.split(' '), join(root, `data${i}`))),
  );

  await checkCluster(t, hosts[0], certificates);

  t.test('and change their CA while they run', async (t) => {
    // Counts a server's certificate reloads. The servers read their certificates directly from the
    // directory that `cert rotate` updates, so the test does not have to copy them.
    const changes = (server: ServerProcess) =>
      server.log().match(/"audit":"certificates changed"/g)?.length ?? 0;
    const old = await readFile(join(certificates, 'ca.crt'), 'utf8');
    for (const step of [1, 2, 3]) {
      t.match(await dqlited(['cert', 'rotate', '--dir', certificates]), { code: 0 });
      await until(
        () => servers.every((server) => changes(server) >= step),
        () => `step ${step}: ${servers.map(changes)}`,
      );
      await checkCluster(t, hosts[0], certificates);
    }
    t.notOk((await readFile(join(certificates, 'ca.crt'), 'utf8')).includes(old));
  });
});

t.test('servers get their certificates by tokens, one command for each', async (t) => {
  const root = await temporaryDirectory(t);
  const [certificates, hosts] = [join(root, 'certs'), hostsFor(t)];
  const [first, second, third] = hosts;
  const data = (i: number): string => join(root, `data${i}`);
  const options = ['--data-dir', data(1), '--dir', certificates];
  const invite = (...servers: string[]) => dqlited(['cluster', 'invite', ...options, ...servers]);
  const startOn = (host: string, ...flags: string[]) => [
    ...['start', '--address', `${host}:9001`, ...flags],
  ];

  t.match(await dqlited(['cert', 'init', '--dir', certificates, first]), { code: 0 });
  const cluster = ['--cluster', `${first}:9001,${second}:9001`];
  const own = ['--tls-dir', join(certificates, first)];
  const founding = start(t, startOn(first, ...own, ...cluster), data(1));
  // The first server is still waiting for the second one to form the cluster, but it can already
  // issue join tokens.
  let made = await invite(second, third);
  await until(
    async () => {
      if (made.code !== 0) made = await invite(second, third);
      return made.code === 0;
    },
    () => made.err,
  );
  const [token2 = '', token3 = ''] = made.out.trimEnd().split('\n');
  const command2 = startOn(second, '--join', token2, ...cluster);
  const [inviting, invited] = await Promise.all([founding, start(t, command2, data(2))]);
  await start(t, startOn(third, '--join', token3), data(3));
  await checkCluster(t, first, certificates);

  t.test('and are started again with the same command', async (t) => {
    await invited.stop();
    await start(t, command2, data(2));
    await checkCluster(t, first, certificates);
  });

  t.test('and a used token gets nobody else in', async (t) => {
    const again = ['start', '--address', '127.0.0.1:9001', '--join', token2];
    await t.rejects(start(t, again, data(4)), { message: /the token has already been used/ });
  });

  t.test('and a new token renews a certificate', async (t) => {
    const file = join(`${data(2)}-tls`, 'tls.crt');
    const before = await readFile(file, 'utf8');
    const token = (await invite()).out.trim();

    t.match(await dqlited(['cert', 'renew', '--join', token, `${data(2)}-tls`]), { code: 0 });
    t.match(await dqlited(['cert', 'renew', '--join', token, `${data(2)}-tls`]), {
      code: 2,
      err: /already been used/,
    });

    t.not(await readFile(file, 'utf8'), before);
    await checkCluster(t, first, certificates);
  });

  t.test('and no token or key is in the log', async (t) => {
    const secrets = [token2, token3, 'PRIVATE KEY'];
    t.same(
      secrets.filter((secret) => (inviting.log() + invited.log()).includes(secret)),
      [],
    );
    t.match(inviting.log(), /"audit":"certificate issued"/);
  });
});

t.test('a server without TLS makes no tokens', async (t) => {
  const directory = await temporaryDirectory(t);
  const daemon = await startDaemon({ directory });
  t.teardown(() => daemon.kill());

  const ended = await dqlited(['cluster', 'invite', '--data-dir', directory]);

  t.match(ended, { code: 2, out: '', err: /has no TLS, so a new server needs no token/ });
});
