// Plan: long, downloads

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { allWell } from '../../support/acknowledgements.ts';
import type { TestCertificate } from '../../support/certificates.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { lastingPort } from '../../support/ports.ts';
import { sampleOf } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { ask } from '../../support/web-client.ts';
import { publicCluster } from './public-cluster.ts';
import { condaPrograms, goProgram, nodePackages, pythonProgram } from './tools.ts';
import { Workload } from './workload.ts';

// The first run installs the packages.
t.setTimeout(900_000);

const tools = {
  node: nodePackages(join(import.meta.dirname, 'http')),
  python: pythonProgram('libsql'),
  go: goProgram(join(import.meta.dirname, 'go/libsql-workload')),
  nginx: condaPrograms('nginx'),
};
const skip = Object.values(tools).find(({ missing }) => missing)?.missing ?? false;
const lineOf = (tool: (typeof tools)['go']) =>
  tool.missing === undefined ? [tool.command, ...tool.args] : [];
const [python, go] = [lineOf(tools.python), lineOf(tools.go)];
const node = [
  process.execPath,
  join(import.meta.dirname, 'libsql/workload.mjs'),
  ...lineOf(tools.node),
];

const clients: [name: string, line: string[], scheme: string][] = [
  ['node', node, 'wss'],
  ['go', go, 'wss'],
  ['libsql', [...python, 'libsql'], 'https'],
  ['libsql-client', [...python, 'libsql-client'], 'https'],
  ['node', node, 'https'],
  ['go', go, 'https'],
  ['libsql-client', [...python, 'libsql-client'], 'wss'],
];

/**
 * Runs nginx with packaging/nginx.conf, replacing only its addresses and paths. Returns its
 * address.
 */
async function startNginx(
  t: Test,
  ports: number[],
  { files, texts }: TestCertificate,
): Promise<string> {
  const directory = await temporaryDirectory(t);
  const port = await lastingPort();
  const recipe = readFileSync(join(import.meta.dirname, '../../../packaging/nginx.conf'), 'utf8')
    .replace(/10\.0\.0\.(\d):9080/g, (_, i) => `127.0.0.1:${ports[i - 1]}`)
    .replace('listen 443', `listen 127.0.0.1:${port}`)
    .replace(/\S+fullchain\.pem/, files.cert)
    .replace(/\S+privkey\.pem/, files.key);
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (one) => `${one}_temp_path ${directory};`,
  );
  // Set the group explicitly, because this nginx build's default group does not exist on Debian.
  // The `user` directive has no effect unless nginx runs as root.
  const main = `user root root; daemon off; master_process off; pid ${directory}/pid; events {}`;
  const file = join(directory, 'nginx.conf');
  writeFileSync(file, `${main} http { access_log off; ${paths.join(' ')}\n${recipe}}`);
  const log = join(directory, 'log');
  const nginx = spawn(join(lineOf(tools.nginx)[0], 'nginx'), ['-e', log, '-c', file], {
    stdio: 'ignore',
  });
  t.teardown(async () => nginx.kill('SIGKILL') && (await once(nginx, 'close')));
  const address = `localhost:${port}`;
  const isUp = () =>
    ask(`https://${address}/health`, { ca: texts.ca }).then(
      ({ status }) => status === 200,
      () => false,
    );
  await until(isUp, () => readFileSync(log, 'utf8'));
  return address;
}

t.test(
  'clients with a token lose nothing when the leader dies, at a follower and behind nginx',
  { skip },
  async (t) => {
    const { cluster, ports, signer, web } = await publicCluster(t);
    const leader = await cluster.leader();
    const addresses = {
      follower: `localhost:${ports[leader.id % 3]}`,
      nginx: await startNginx(t, ports, web),
    };
    const { ca } = web.texts;
    for (const [path, status] of Object.entries({
      '/app/dump': 401,
      '/metrics': 404,
      '//metrics/': 404,
      '/metrics?x': 404,
      '/metrics_prod/dump': 401,
    })) {
      t.match(await ask(`https://${addresses.nginx}${path}`, { ca }), { status }, path);
    }
    // Announce a 1 GiB body but send only one byte. A 401 from the server shows that nginx
    // forwarded the request instead of rejecting its length.
    const upload = { ca, method: 'PUT', headers: { 'content-length': 2 ** 30 }, body: 'x' };
    const file = `https://${addresses.nginx}/v1/namespaces/big/file`;
    t.match(await ask(file, upload), { status: 401 }, 'nginx does not cap imports');

    const trust = [`SSL_CERT_FILE=${web.files.ca}`, `NODE_EXTRA_CA_CERTS=${web.files.ca}`];
    const ways = Object.entries(addresses);
    // The order alternates, so that a sample has both ways.
    const loads = clients.flatMap(([name, line, scheme], i) =>
      sampleOf('TOKEN_WAYS', i % 2 === 0 ? ways : ways.toReversed(), 1).map(([way, address]) => {
        const database = `${name}-${scheme}-${way}`;
        const token = signer.token({ id: database });
        const load = new Workload([
          ...trust,
          ...line,
          `${scheme}://${address}/${database}/`,
          token,
        ]);
        t.teardown(() => load.kill());
        return { database, load, token };
      }),
    );
    for (const { database, load } of loads)
      t.strictSame(await load.seen, { texts: ['kept'] }, database);
    const untilAllWrite = async () => {
      const wanted = loads.map(({ load }) => load.acknowledged.length + 10);
      const late = () => loads.filter(({ load }, i) => load.acknowledged.length < wanted[i]);
      const told = () =>
        late()
          .map(({ database, load }) => `${database}: ${load.failed.at(-1)?.error}`)
          .join('\n');
      await until(() => late().length === 0, told, 2);
    };
    await untilAllWrite();
    t.strictSame(
      loads.flatMap(({ load }) => load.failed),
      [],
    );
    await leader.process.kill();
    await untilAllWrite();
    await Promise.all(loads.map(({ load }) => load.stop()));
    for (const { database, load, token } of loads) {
      const { body } = await ask(`https://${addresses.follower}/${database}`, {
        ca,
        token,
        body: 'SELECT value FROM load',
      });
      const values = JSON.parse(body).map(({ value }: { value: number }) => value);
      t.strictSame(load.compare(values), allWell, `${database}: nothing is lost or doubled`);
      const errors = load.failed.map(({ error }) => error.message);
      t.ok(errors.length <= 5, `${database}: only writes under way have failed: ${errors}`);
    }
  },
);

t.test(
  'an idle pool of SQLAlchemy continues, and a replica in a file is told what to use',
  { skip },
  async (t) => {
    const url = `http://${(await daemonFor(t)).address}`;
    const replicaFile = join(await temporaryDirectory(t), 'replica.db');
    const run = ([command, ...args]: string[]) => promisify(execFile)(...outside(command, args));
    const pool = run([...python, 'idle', `${url}/app`, '']);
    // Outlast the stream's idle timeout of 10 s. The timer runs here, because this process shares
    // the server's clock and Python does not.
    pool.child.stdout.once('data', () => setTimeout(() => pool.child.stdin.end(), 12_000));
    const [idle, replica] = await Promise.all([pool, run([...node, url, 'none', replicaFile])]);
    t.equal(idle.stdout, '7\n7\n7\n');
    t.match(replica.stdout, /dqlited follow/);
  },
);
