// Plan: long, both-nodes, downloads

import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import t from 'tap';
import { program } from '../support/daemon.ts';
import { movedSockets } from '../support/moved-sockets.ts';
import { outside } from '../support/outside.ts';
import { freePort } from '../support/ports.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

const execute = promisify(execFile);

// CI runs this file on the oldest supported Node.js and on the one that we ship.
// biome-ignore lint/style/noProcessEnv: the servers inherit this, and warn of future deprecations
process.env.NODE_PENDING_DEPRECATION = '1';

t.test('every release of Node.js reserves a test port under the same name', async (t) => {
  const name = `@dqlited-test-port-${await freePort()}`.padEnd(108, '@');
  t.ok(readFileSync('/proc/net/unix', 'utf8').includes(` ${name}\n`));
});

t.test(`three servers run and stop on Node.js ${process.version}`, async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const sql = 'CREATE TABLE a (v); INSERT INTO a VALUES (42); SELECT v FROM a';
  const { stdout } = await execute(
    ...outside(program, ['sql', '--servers', cluster.addresses.join(), 'app', sql]),
  );
  t.match(stdout, /^42$/m);
  t.match(await typed(cluster.addresses.join(), 'SELECT v + 1 FROM a;\r\u0004'), /^ *43\r$/m);
  for (const address of cluster.addresses) {
    const response = await fetch(`http://${address}/app`, {
      method: 'POST',
      body: 'SELECT v FROM a',
    });
    t.strictSame(await response.json(), [{ v: 42 }]);
  }
  for (const node of cluster.nodes) {
    t.strictSame((await cluster.status(node)).fallbacks, [], 'every private interface works');
    await until(
      () => movedSockets(node.process.processId, Number(node.address.split(':')[1])) > 0,
      () => `the Raft thread of server ${node.id} reads a peer's connection itself`,
    );
  }

  for (const { process } of cluster.nodes) t.equal(await process.stop(), 0);
  for (const { process } of cluster.nodes) {
    const lines = process.log().trimEnd().split('\n').map(parsed);
    t.equal(lines.at(-1)?.msg, 'stopped');
    t.same(
      lines.filter(({ plain }) => plain),
      [],
      'every line of the log is JSON',
    );
    const ofNode = lines.filter(({ msg }) => msg === 'Node.js warning');
    const deprecated = 'process.binding() is deprecated. Please use public APIs instead.';
    t.same(
      ofNode.map(({ err }) => err?.message),
      [deprecated, deprecated],
      'Node.js gives one known warning in each thread, and no other',
    );
  }
});

/**
 * Types into an interactive shell, and returns everything on the screen. Rejects if the shell
 * fails.
 */
async function typed(servers: string, keys: string): Promise<string> {
  // `script` gives the shell a terminal.
  const command = `${program} sql --servers ${servers} app`;
  const [file, args] = outside('script', ['-qec', command, '/dev/null']);
  const shell = execute(file, args, { timeout: 60_000 });
  const { stdin, stdout } = shell.child;
  let typedAll = false;
  stdout?.on('data', (bytes: string) => {
    if (typedAll || !bytes.includes('app> ')) return;
    typedAll = true;
    stdin?.write(keys);
  });
  return (await shell).stdout;
}

interface LogLine {
  readonly level?: number;
  readonly msg?: string;
  readonly err?: { readonly message: string };
  /** The raw text of a log line that is not JSON. The other fields are then absent. */
  readonly plain?: string;
}

function parsed(line: string): LogLine {
  try {
    return JSON.parse(line) as LogLine;
  } catch {
    return { plain: line };
  }
}
