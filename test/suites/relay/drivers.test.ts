// Plan: long, downloads

import { join } from 'node:path';
import t, { type Test } from 'tap';
import { compiledPath } from '../../../scripts/runner/compile-tests.mjs';
import { parseToken } from '../../../src/security/certificates/token.ts';
import { auditOf } from '../../support/audit.ts';
import { daemonFor, program, temporaryDirectory } from '../../support/daemon.ts';
import { isolatedNetworks } from '../../support/networks.ts';
import { nightlyOnly, sampleOf } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { goReport, pythonReport } from '../interop/reports.ts';
import { shellSession } from '../interop/shell-session.ts';
import { goProgram, pythonProgram, shellProgram, type Tool } from '../interop/tools.ts';
import { needsHaproxy, runIn, startBalancer } from './load-balancer.ts';
import { secureCluster } from './secure-cluster.ts';

t.setTimeout(900_000);

const port = 7000;
const address = `127.0.0.1:${port}`;
const root = join(import.meta.dirname, '../../..');
const interop = join(root, 'test/suites/interop');

/** Returns a network namespace that can reach nothing but a load balancer for the cluster. */
async function behindBalancer(t: Test, { addresses: servers }: TestCluster, ca?: string) {
  const [network = ''] = await isolatedNetworks(t, ['10.0.0.9']);
  await startBalancer(t, { ca, network, port, servers });
  return network;
}

/** Runs a program of the interop suite. Its report differs only in the number of members. */
function checkReport(
  t: Test,
  network: string,
  name: string,
  tool: Tool,
  more: string[],
  wanted: object,
) {
  return t.test(name, { skip: tool.missing ?? false }, async (t) => {
    if (tool.missing !== undefined) return;
    const { stdout } = await runIn(network, [tool.command, ...tool.args, address, name, ...more]);
    const ofThree = JSON.stringify(wanted)
      .replace('"nodes":1', '"nodes":3')
      .replace('"nodes":["0"]', '"nodes":["0","0","0"]');
    t.same(JSON.parse(stdout), JSON.parse(ofThree));
  });
}

async function checkDrivers(t: Test, network: string, more: string[]) {
  const go = (version: string) => goProgram(join(interop, 'go', version));
  const checks = [
    () => checkReport(t, network, 'go3', go('v3'), more, goReport('go3', 300)),
    () => checkReport(t, network, 'go1', go('v1'), more, goReport('go1', 200)),
    () => checkReport(t, network, 'python', pythonProgram(), more, pythonReport('python')),
  ];
  for (const check of sampleOf('RELAYED_DRIVERS', checks, 1)) await check();
}

const withoutTls = { skip: nightlyOnly.skip || needsHaproxy.skip };
t.test('drivers work behind a load balancer', withoutTls, async (t) => {
  const network = await behindBalancer(
    t,
    await TestCluster.of(t, 3, ['--client-address', address]),
  );
  await checkDrivers(t, network, []);
});

t.test('they also do with TLS and an access file', needsHaproxy, async (t) => {
  const { ca, certificates, cluster, ops } = await secureCluster(t, ['--client-address', address]);
  const network = await behindBalancer(t, cluster, ca);
  await checkDrivers(t, network, [ops]);

  const withShell = { skip: nightlyOnly.skip || (shellProgram().missing ?? false) };
  await t.test('the dqlite shell', withShell, async (t) => {
    const directory = await temporaryDirectory(t);
    const secure = ['dqlite', '--cert', join(ops, 'tls.crt'), '--key', join(ops, 'tls.key')];
    const balanced = await shellSession(t, address, ['ip', 'netns', 'exec', network, ...secure]);
    const direct = await shellSession(t, (await daemonFor(t)).address);
    // The members differ, and `.describe` reaches whichever of them the load balancer picks.
    const comparable = (printed: object) =>
      Object.entries(printed).filter(([command]) => !/^\.(cluster|describe)/.test(command));
    t.same(comparable(balanced), comparable(direct));

    const line = [...secure, '-s', address, 'shell'];
    const shell = async (text: string) => (await runIn(network, [...line, text], directory)).stdout;
    await shell('CREATE TABLE t (v)');
    for (const { address: member, id } of cluster.nodes) {
      await shell(`INSERT INTO t VALUES (${id})`);
      t.equal(await shell('SELECT count(*) FROM t'), `${id}\n`);
      t.equal(await shell('.leader'), `${address}\n`);
      t.match(await shell('.cluster'), member);
      await shell(`.dump ${address} shell`);
      const dumped = await runIn(
        network,
        ['sqlite3', 'shell', 'SELECT count(*) FROM t'],
        directory,
      );
      t.equal(dumped.stdout, `${id}\n`);
    }
  });

  await t.test('a join token names the server that has issued it', async (t) => {
    const line = ['cluster', 'invite', '-s', address, '--tls-dir', ops, '--dir', certificates];
    const token = parseToken((await runIn(network, [program, ...line])).stdout.trim());
    t.equal(auditOf(cluster.at(token.address).process.log(), 'server invited').length, 1);
  });

  await t.test('the TypeScript client', nightlyOnly, async (t) => {
    for (const name of ['session-state', 'queries', 'client']) {
      const url = `TEST_DATABASE_URL=dqlite://${address}/${name}?tls=${ops}`;
      const line = ['env', url, process.execPath, compiledPath(`test/client/${name}.test.ts`)];
      const { code, stdout } = await runIn(network, line, root).catch((error) => error);
      t.equal(code, undefined, `the TypeScript client passes ${name}.test.ts`, { stdout });
    }
  });
});
