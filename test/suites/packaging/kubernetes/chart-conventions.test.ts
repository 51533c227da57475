// Plan: long, downloads

// The chart's names, its null values, and its compatibility with the first released chart.
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse, stringify } from 'yaml';
import { temporaryDirectory } from '../../../support/daemon.ts';
import { numberSetting, sampleOf } from '../../../support/settings.ts';
import { createParentChart, currentChart, extractFirstChart, renderChart } from './helm.ts';

t.setTimeout(300_000);
const directory = await temporaryDirectory(t);
const parent = createParentChart(join(directory, 'shop'), currentChart);
const firstChart = extractFirstChart(join(directory, 'first'));

const idOf = ({ kind, metadata }) => `${kind}/${metadata.name}`;
const ofKind = (objects, wanted) => objects.find(({ kind }) => kind === wanted);
const podOf = ({ spec }) => (spec?.jobTemplate?.spec ?? spec)?.template;

/** Sets every value that the first chart accepted. */
const firstValues = {
  image: 'example/dqlited:1',
  replicas: 3,
  oneServerPerNode: true,
  storage: { size: '1Ti', className: 'fast' },
  resources: { limits: { memory: '4Gi' } },
  tlsSecret: 'certificates',
  access: 'server: server',
  archive: { to: 's3://bucket', credentialsSecret: 'aws', claim: 'backups' },
  settings: { 'statement-timeout': 3600000, 'role-management': false, 'http-origin': ['a', 'b'] },
  podSpec: {
    securityContext: { runAsUser: 2000 },
    tolerations: [{ operator: 'Exists' }],
    initContainers: [{ name: 'prepare', image: 'example/prepare' }],
  },
  global: { region: 'north' },
  enabled: true,
};
const restore = { from: 's3://bucket', force: true };

const allValues = {
  ...firstValues,
  imagePullPolicy: 'Always',
  nameOverride: '',
  fullnameOverride: '',
  extraEnv: [{ name: 'A', value: 'b' }],
  extraVolumes: [{ name: 'a', emptyDir: {} }],
  extraVolumeMounts: [{ name: 'a', mountPath: '/a' }],
  podLabels: { a: 'b' },
  podAnnotations: { a: 'b' },
  service: { type: 'NodePort', labels: { a: 'b' }, annotations: { a: 'b' } },
  headlessService: { labels: { a: 'b' }, annotations: { a: 'b' } },
  networkPolicy: { enabled: true, from: [{ podSelector: {} }] },
  operator: { tlsSecret: 'boss', resources: { limits: { memory: '1Gi' } } },
  restore: {},
};

/** Returns a copy of `value` for each of its parts, in which that part is null. */
function withEachNull(value, path = '') {
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, part]) =>
    [{ path: `${path}.${key}`, values: null }, ...withEachNull(part, `${path}.${key}`)].map(
      (one) => ({ ...one, values: Object.assign(structuredClone(value), { [key]: one.values }) }),
    ),
  );
}

/** Returns the names of the workloads that each selector matches, by the selector's object. */
function selections(objects) {
  const workloads = objects.filter(podOf);
  const entries = objects.flatMap((object) => {
    const selector = object.spec?.selector ?? object.spec?.podSelector;
    if (selector === undefined) return [];
    const labels = Object.entries(selector.matchLabels ?? selector);
    const matches = (one) =>
      labels.every(([key, value]) => podOf(one).metadata.labels[key] === value);
    return [[idOf(object), workloads.filter(matches).map(idOf)]];
  });
  return Object.fromEntries(entries);
}

t.test('the overrides decide the names', async (t) => {
  for (const [chart, release, values, name] of [
    [currentChart, 'prod', {}, 'prod'],
    [currentChart, 'prod', { nameOverride: 'db' }, 'prod-db'],
    [currentChart, 'prod', { nameOverride: 'db', fullnameOverride: 'store' }, 'store'],
    [parent, 'prod', { dqlited: { nameOverride: 'db' } }, 'prod-db'],
    [parent, 'r'.repeat(44), {}, `${'r'.repeat(44)}-dqlited`],
  ]) {
    const objects = renderChart(chart, release, values);
    const { metadata, spec } = ofKind(objects, 'StatefulSet');
    t.strictSame([metadata.name, spec.serviceName], [name, name]);
    const { env } = spec.template.spec.containers[0];
    t.ok(env.some(({ value }) => value === `${name}:9001`));
    t.ok(ofKind(objects, 'CronJob').metadata.name.length <= 52);
  }
});

t.test('long releases that differ only at the end share no name', async (t) => {
  for (const chart of [currentChart, parent]) {
    const objects = ['blue', 'cyan']
      .flatMap((color) => renderChart(chart, `${'r'.repeat(47)}-${color}`, {}))
      .filter(({ kind }) => ['StatefulSet', 'CronJob'].includes(kind));
    t.equal(new Set(objects.map(idOf)).size, 4);
    t.ok(objects.every(({ metadata }) => metadata.name.length <= 52));
  }
});

t.test("an extra variable replaces the chart's own", async (t) => {
  const names = ['DQLITED_MEMORY_LIMIT', 'DQLITED_BACKUP_TO'];
  const extraEnv = names.map((name) => ({ name, value: 'given' }));
  const objects = renderChart(currentChart, 'prod', { ...firstValues, extraEnv });
  const { env } = podOf(ofKind(objects, 'StatefulSet')).spec.containers[0];
  t.strictSame(
    env.filter(({ name }) => names.includes(name)),
    extraEnv,
  );
});

t.test('a subchart shares no name and no pod with its parent or another release', async (t) => {
  const objects = [
    ...renderChart(parent, 'shop', { dqlited: allValues }),
    ...renderChart(currentChart, 'dqlited', {}),
  ];
  const ids = objects.map(idOf);
  t.strictSame(ids, [...new Set(ids)]);
  t.strictSame(selections(objects), {
    'Deployment/shop': ['Deployment/shop'],
    'Service/shop': ['Deployment/shop'],
    'NetworkPolicy/shop-dqlited': ['StatefulSet/shop-dqlited'],
    ...Object.fromEntries(
      ['shop-dqlited', 'dqlited'].flatMap((name) =>
        [
          `StatefulSet/${name}`,
          `PodDisruptionBudget/${name}`,
          `Service/${name}`,
          `Service/${name}-client`,
        ].map((id) => [id, [`StatefulSet/${name}`]]),
      ),
    ),
  });
});

t.test('the values of the first chart give the same objects, with additions', async (t) => {
  /** Drops what the chart has added since, and the order of the volumes, which has no effect. */
  const essence = ({ metadata, spec, data }) => {
    const copy = structuredClone(spec);
    const pod = copy?.template?.spec;
    if (pod !== undefined) {
      pod.volumes.sort((a, b) => a.name.localeCompare(b.name));
      pod.initContainers = (pod.initContainers ?? []).filter(({ name }) => name !== 'stopped');
      pod.containers[0].resources ??= {};
      copy.template = pod;
    }
    if (copy?.type === 'ClusterIP') delete copy.type;
    return { spec: copy, data, annotations: metadata.annotations };
  };
  const compare = (before, after) => {
    for (const old of before) {
      const current = after.find((one) => idOf(one) === idOf(old));
      t.strictSame(current && essence(current), essence(old), idOf(old));
      t.has(podOf(current)?.metadata ?? {}, podOf(old)?.metadata ?? {});
    }
  };
  const sparse = {
    replicas: 1,
    resources: null,
    oneServerPerNode: null,
    settings: { voters: null },
  };
  for (const values of [{}, firstValues, { ...firstValues, restore }, sparse]) {
    compare(renderChart(firstChart, 'db', values), renderChart(currentChart, 'db', values));
  }
  // Without a cluster to look at, a subchart keeps its first name through the override.
  compare(
    renderChart(firstChart, 'db', firstValues),
    renderChart(parent, 'db', { dqlited: { ...firstValues, fullnameOverride: 'db' } }),
  );
});

t.test('any value may be null', async (t) => {
  const schema = JSON.parse(readFileSync(join(currentChart, 'values.schema.json'), 'utf8'));
  const keysOf = (properties, parts) =>
    Object.keys(properties).flatMap((key) => {
      const inner = schema.properties[key]?.properties && parts(properties[key]);
      return [key, ...Object.keys(inner ?? {}).map((name) => `${key}.${name}`)];
    });
  t.strictSame(
    keysOf(allValues, (value) => value).sort(),
    keysOf(schema.properties, (value) => value.properties).sort(),
    'this test sets every value of the schema',
  );

  const restoring = withEachNull({ ...allValues, restore });
  const variants = [
    ...withEachNull(allValues),
    ...restoring.filter(({ path }) => /^\.(restore|\w+$)/.test(path)),
  ];
  const check = (objects, count, what) => {
    const workloads = objects.filter(({ kind }) => kind === 'StatefulSet' || kind === 'Job');
    t.equal(workloads.length, count, what);
    const trace = /.{0,40}(<nil>|<no value>|=null|"null"|"(storage|replicas)":null)/;
    t.equal(trace.exec(JSON.stringify(objects))?.[0], undefined, 'the null leaves no trace');
    t.ok(workloads.every((one) => podOf(one).spec.containers[0].image));
  };

  // One run of Helm renders many variants, each as an alias of the subchart.
  const stride = numberSetting('NULL_STRIDE', { short: 8, full: 8, nightly: 1 });
  const aliased = variants.filter((_, i) => i % stride === 0);
  const aliases = join(directory, 'aliases');
  cpSync(currentChart, join(aliases, 'charts/dqlited'), { recursive: true });
  const dependencies = aliased.map((_, i) => ({ name: 'dqlited', version: '*', alias: `v${i}` }));
  const description = { apiVersion: 'v2', name: 'aliases', version: '1.0.0', dependencies };
  writeFileSync(join(aliases, 'Chart.yaml'), stringify(description));
  const byAlias = Object.fromEntries(aliased.map(({ values }, i) => [`v${i}`, values]));
  check(renderChart(aliases, 'db', byAlias), aliased.length, `${aliased.length} subcharts`);

  // Helm merges the values of a top-level chart differently.
  const defaults = parse(readFileSync(join(currentChart, 'values.yaml'), 'utf8'));
  const nulls = Object.fromEntries(Object.keys(defaults).map((key) => [key, null]));
  check(renderChart(currentChart, 'db', nulls), 1, 'all values at once');
  for (const { path, values } of sampleOf('NULL_VALUES', variants, 2)) {
    check(renderChart(currentChart, 'db', values), 1, path);
  }
});
