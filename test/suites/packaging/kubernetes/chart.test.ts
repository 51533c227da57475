// Plan: long, downloads

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse } from 'yaml';
import { printManifest } from '../../../../scripts/manifest.ts';
import { blocksOf, root } from '../../docs/page.ts';
import { currentChart as chart, helmDirectory, renderChart } from './helm.ts';

t.setTimeout(300_000);
const helm = join(helmDirectory(), 'helm');
const read = (path) => readFileSync(join(root, path), 'utf8');
const named = (items, name) => items.find((item) => item.name === name);

/** Returns the objects of a release named "db", by kind. */
function render(values, ...flags) {
  return Object.fromEntries(
    renderChart(chart, 'db', values, ...flags).map((one) => [one.kind, one]),
  );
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

t.test('labels, annotations, variables and volumes reach every pod', async (t) => {
  const values = {
    imagePullPolicy: 'Always',
    podLabels: { team: 'shop', tier: 1 },
    podAnnotations: { 'prometheus.io/scrape': true },
    extraEnv: [{ name: 'TZ', value: 'Europe/Berlin' }],
    extraVolumes: [{ name: 'keys', secret: { secretName: 'keys' } }],
    extraVolumeMounts: [{ name: 'keys', mountPath: '/mnt/keys' }],
  };
  const { StatefulSet, CronJob } = render(values);
  const { Job } = render({ ...values, restore: { from: '/mnt/backup' } });
  for (const owner of [StatefulSet, CronJob.spec.jobTemplate, Job]) {
    const { metadata, spec } = owner.spec.template;
    t.hasStrict(metadata.labels, { team: 'shop', tier: '1' });
    t.hasStrict(metadata.annotations, { 'prometheus.io/scrape': 'true' });
    t.strictSame(named(spec.volumes, 'keys'), values.extraVolumes[0]);
    for (const container of [...(spec.initContainers ?? []), ...spec.containers]) {
      t.equal(container.imagePullPolicy, 'Always');
      t.strictSame(named(container.env, 'TZ'), values.extraEnv[0]);
      t.strictSame(named(container.volumeMounts, 'keys'), values.extraVolumeMounts[0]);
    }
  }
});

t.test('each Service has its own metadata, and only the client Service has a type', async (t) => {
  const service = { type: 'LoadBalancer', labels: { a: 'client' }, annotations: { b: 'client' } };
  const headlessService = { labels: { a: 'headless' }, annotations: { b: 'headless' } };
  const services = renderChart(chart, 'db', { service, headlessService })
    .filter(({ kind }) => kind === 'Service')
    .map(({ metadata, spec }) => [
      metadata.name,
      spec.type,
      metadata.labels.a,
      metadata.annotations.b,
    ]);
  t.strictSame(services, [
    ['db', undefined, 'headless', 'headless'],
    ['db-client', 'LoadBalancer', 'client', 'client'],
  ]);
});

t.test('the NetworkPolicy admits the servers, the operator and the listed peers', async (t) => {
  t.equal(render({}).NetworkPolicy, undefined);
  const from = [{ podSelector: { matchLabels: { app: 'shop' } } }];
  const { NetworkPolicy, StatefulSet, CronJob } = render({
    networkPolicy: { enabled: true, from },
  });
  const { podSelector, ingress } = NetworkPolicy.spec;
  const [servers, operator, ...others] = ingress[0].from;
  t.strictSame([podSelector, servers.podSelector], Array(2).fill(StatefulSet.spec.selector));
  t.has(CronJob.spec.jobTemplate.spec.template.metadata.labels, operator.podSelector.matchLabels);
  t.strictSame(others, from);
  const peersFor = (from) =>
    render({ networkPolicy: { enabled: true, from } }).NetworkPolicy.spec.ingress[0].from.slice(2);
  t.strictSame(peersFor(null), [{ podSelector: {} }], 'the default is the namespace');
  t.strictSame(peersFor([]), []);
});

t.test("only the operator's pod has the operator's key, and it lacks the servers'", async (t) => {
  const { StatefulSet, CronJob } = render({
    archive: { claim: 'backups' },
    settings: { 'backup-key-file': '/var/lib/dqlited-tls/backup.key', 'tls-dir': '/elsewhere' },
    operator: { tlsSecret: 'boss' },
  });
  t.notMatch(JSON.stringify(StatefulSet), /boss/);
  t.equal(CronJob.spec.suspend, true);
  const { affinity, containers, volumes } = CronJob.spec.jobTemplate.spec.template.spec;
  t.equal(affinity, undefined, 'the pod may share a node with a server');
  t.equal(named(volumes, 'operator').secret.secretName, 'boss');
  t.strictSame(named(volumes, 'tls').secret.items, [{ key: 'backup.key', path: 'backup.key' }]);
  const [{ env, volumeMounts }] = containers;
  t.equal(named(env, 'DQLITED_TLS_DIR').value, named(volumeMounts, 'operator').mountPath);
  t.equal(named(env, 'DQLITED_BACKUP_TO').value, named(volumeMounts, 'archive').mountPath);
});

t.test('a pod waits before its server starts only if the ConfigMap lists it', async (t) => {
  const [{ command }] = render({}).StatefulSet.spec.template.spec.initContainers;
  for (const [list, waits] of [
    ['', false],
    ['db-10,db-2', false],
    ['db-1', true],
    ['db-0, db-1', true],
    ['all', true],
  ]) {
    const variables = ['POD_NAME=db-1', `STOPPED_PODS=${list}`];
    const shell = spawn('env', [...variables, ...command], { detached: true });
    let hasWaited = false;
    shell.stdout.once('data', () => {
      hasWaited = true;
      process.kill(-shell.pid, 'SIGKILL');
    });
    const [code] = await once(shell, 'exit');
    t.strictSame({ hasWaited, starts: code === 0 }, { hasWaited: waits, starts: !waits }, list);
  }
});

t.test("the manual's certificates cover every name of the client Service", async (t) => {
  for (const [heading, name] of [
    ['Install', 'dqlited'],
    ['Install as a subchart', 'shop-dqlited'],
  ]) {
    const [, hosts] = /cert init '(.*)'/.exec(
      blocksOf('docs/operations/kubernetes.md', heading)[0],
    );
    const suffixes = ['', '.default', '.default.svc', '.default.svc.cluster.local'];
    const wanted = suffixes.map((suffix) => `${name}-client${suffix}`);
    t.strictSame(
      hosts.split(',').filter((host) => host.includes('-client')),
      wanted,
    );
  }
});

t.test('a mistake in the values is an error that names it', async (t) => {
  const restore = { from: '/mnt/backup' };
  t.throws(() => render({ replicaCount: 5 }), /replicaCount/);
  t.throws(() => render({ replicas: 2 }), /two servers tolerate no failure/);
  t.throws(() => render({ settings: { backupKeep: '1d' } }), /no setting "backupKeep"/);
  t.throws(() => render({ archive: { to: '/tmp/backup' } }), /archive.to/);
  t.throws(() => render({ access: 'ops: admin' }), /server: server/);
  t.throws(
    () => render({ podSpec: { volumes: [{ name: 'a' }] } }),
    /cannot set volumes.*extraVolumes/,
  );
  t.throws(() => render({ podLabels: { 'app.kubernetes.io/name': 'a' } }), /podLabels cannot set/);
  t.throws(() => render({ fullnameOverride: 'My DB' }), /fullnameOverride/);
  t.throws(() => render({ restore, replicas: 5 }), /restore with 3 replicas/);
  t.throws(() => render({ restore }, '--is-upgrade'), /only with `helm install`/);
});
