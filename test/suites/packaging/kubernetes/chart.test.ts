// Plan: long, downloads

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse, parseAllDocuments } from 'yaml';
import { printManifest } from '../../../../scripts/manifest.ts';
import { blocksOf, root } from '../../docs/page.ts';
import { helmDirectory } from './node.ts';

t.setTimeout(300_000);
const helm = join(helmDirectory(), 'helm');
const chart = join(root, 'packaging/helm/dqlited');
const read = (path) => readFileSync(join(root, path), 'utf8');

/** Returns the objects of a release named "db", by kind. */
function render(values, ...flags) {
  const args = ['template', 'db', chart, '--values=-', ...flags];
  const text = execFileSync(helm, args, {
    input: JSON.stringify(values),
    encoding: 'utf8',
    stdio: 'pipe',
  });
  return Object.fromEntries(parseAllDocuments(text).map((one) => [one.get('kind'), one.toJS()]));
}

function variablesOf(values) {
  const [{ env }] = render(values).StatefulSet.spec.template.spec.containers;
  return Object.fromEntries(env.map(({ name, value }) => [name, value]));
}

t.test('packaging/kubernetes.yaml is current (npm run manifest)', async (t) => {
  const manifest = read('packaging/kubernetes.yaml');
  t.equal(manifest, printManifest(helm));
  const [certificates] = blocksOf('docs/operations/kubernetes.md', 'Install');
  t.match(manifest.replaceAll(/^# +/gm, ''), certificates, "it has the manual's commands");
});

t.test("the chart passes Helm's linter, and has the program's version", async (t) => {
  t.doesNotThrow(() => execFileSync(helm, ['lint', '--strict', chart]));
  const { version } = JSON.parse(read('package.json'));
  t.has(parse(read('packaging/helm/dqlited/Chart.yaml')), { version, appVersion: version });
});

t.test("settings of every type become variables, and override the chart's", async (t) => {
  const settings = {
    'statement-timeout': 3600000,
    'busy-poll': 0,
    'role-management': false,
    'http-origin': ['https://a.example', 'https://b.example'],
    'memory-limit': '1 GiB',
  };
  t.hasStrict(variablesOf({ settings, archive: { to: 's3://bucket/path' }, replicas: 1 }), {
    DQLITED_STATEMENT_TIMEOUT: '3600000',
    DQLITED_BUSY_POLL: '0',
    DQLITED_ROLE_MANAGEMENT: 'false',
    DQLITED_HTTP_ORIGIN: 'https://a.example,https://b.example',
    DQLITED_MEMORY_LIMIT: '1 GiB',
    DQLITED_BACKUP_TO: 's3://bucket/path',
    DQLITED_CLUSTER: 'db:9001',
    DQLITED_VOTERS: '1',
  });
  t.notOk('DQLITED_MEMORY_LIMIT' in variablesOf({ resources: null }));
});

t.test('neither scaling nor a new user restarts the servers', async (t) => {
  const podOf = (values) => render(values).StatefulSet.spec.template;
  t.strictSame(
    podOf({ replicas: 5, access: 'server: server\nops: admin' }),
    podOf({ access: 'server: server' }),
  );
});

t.test("a restore starts no server, and has the servers' credentials and storage", async (t) => {
  const { Job, PersistentVolumeClaim, StatefulSet } = render({
    restore: { from: 's3://bucket', at: '10 minutes ago', force: true },
    archive: { credentialsSecret: 'aws' },
    podSpec: { serviceAccountName: 'backup' },
    storage: { className: 'fast' },
  });
  t.equal(StatefulSet, undefined);
  t.has(PersistentVolumeClaim, {
    metadata: { name: 'data-db-0' },
    spec: { storageClassName: 'fast' },
  });
  const { containers, serviceAccountName } = Job.spec.template.spec;
  t.equal(serviceAccountName, 'backup');
  t.strictSame(containers[0].envFrom, [{ secretRef: { name: 'aws' } }]);
  t.strictSame(containers[0].args.slice(2, -1), [
    '--at=10 minutes ago',
    '--force',
    '--from=s3://bucket',
  ]);
});

t.test('a mistake in the values is an error that names it', async (t) => {
  const restore = { from: '/mnt/backup' };
  t.throws(() => render({ replicaCount: 5 }), /replicaCount/);
  t.throws(() => render({ replicas: 2 }), /two servers tolerate no failure/);
  t.throws(() => render({ settings: { backupKeep: '1d' } }), /no setting "backupKeep"/);
  t.throws(() => render({ archive: { to: '/tmp/backup' } }), /archive.to/);
  t.throws(() => render({ access: 'ops: admin' }), /server: server/);
  t.throws(() => render({ podSpec: { volumes: [] } }), /podSpec cannot set volumes/);
  t.throws(() => render({ restore, replicas: 5 }), /restore with 3 replicas/);
  t.throws(() => render({ restore }, '--is-upgrade'), /only with `helm install`/);
});
