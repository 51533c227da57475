import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse } from 'yaml';
import { conditionTable } from '../../src/observe/condition-table.ts';
import { overviewOf } from '../../src/observe/overview.ts';
import { ownConditions } from '../../src/observe/own-conditions.ts';
import { plansUnder } from '../plan.ts';

const read = (path: string) => readFileSync(join(import.meta.dirname, '../..', path), 'utf8');

t.test('each condition has an alert of its severity, and a row in the manual', async (t) => {
  const [{ rules }] = parse(read('packaging/prometheus-alerts.yml')).groups;
  const rows = read('docs/operations/monitoring.md').split('\n');
  for (const [name, { severity }] of Object.entries(conditionTable)) {
    const metric = `dqlited_condition{name="${name}"}`;
    const rule = rules.find(({ expr }: { expr: string }) => expr.includes(metric));
    t.equal(rule?.labels.severity, severity, name);
    t.match(
      rows.find((row) => row.startsWith(`| \`${name}\` | ${severity} |`)),
      rule?.alert,
    );
  }
});

t.test('a test follows each command that a condition advises', async (t) => {
  const calls = plansUnder('test')
    .filter(({ kind }) => kind !== 'nightly')
    .flatMap(({ file }) => [
      ...read(file).matchAll(/await followAdvice\(\s*'(\w+)',\s*'([a-z ]+)'/g),
    ]);
  const advised = Object.entries(conditionTable).flatMap(([name, { commands = [] }]) =>
    commands.map((command) => `${name}: ${command}`),
  );
  t.same(
    [...new Set(calls.map(([, name, command]) => `${name}: ${command}`))].sort(),
    advised.sort(),
  );
});

t.test('advice names only the commands of the table', async (t) => {
  const sources = readdirSync(join(import.meta.dirname, '../../src'), { recursive: true })
    .filter((path) => path.endsWith('.ts'))
    .map((path) => read(`src/${path}`))
    .filter((text) =>
      /^import \{[^}]*\b(condition|advisedCommand)\b[^}]*\} from '.*condition-table/m.test(text),
    );
  const spelledOut = sources.flatMap(
    (text) => text.replace(/^\s*(\/\*|\*|\/\/).*/gm, '').match(/dqlited [a-z][a-z -]*/g) ?? [],
  );
  // The two commands below only show information, and are not the remedy for a condition.
  t.same(spelledOut, ['dqlited status', 'dqlited cluster upgrade-check']);
});

const healthy = {
  address: 'a:1',
  directory: '/data',
  nowMs: 1e12,
  lacksSpace: false,
  lacksMemory: false,
  space: undefined,
  damagedRegions: 0,
  archive: undefined,
  certificateEnds: {},
  hasSetAside: false,
};
const gib = 1024 ** 3;
const archive = {
  to: '/mnt',
  writer: 'b:1',
  ageMs: 90_000,
  timeline: 1,
  lags: true,
  problem: undefined,
};

t.test('a server finds its own conditions', async (t) => {
  const namesWith = (facts: object) =>
    ownConditions({ ...healthy, ...facts }).map(({ name }) => name);
  t.same(namesWith({}), []);
  t.same(namesWith({ archive }), ['archive_lagging']);
  t.same(namesWith({ hasSetAside: true }), ['data_set_aside']);
  t.same(namesWith({ space: { freeBytes: 6 * gib, totalBytes: 1000 * gib } }), []);
  t.same(namesWith({ space: { freeBytes: 4 * gib, totalBytes: 1000 * gib } }), [
    'disk_nearly_full',
  ]);
  const inDays = (days: number) => ({
    certificateEnds: { http: healthy.nowMs + days * 86_400_000 },
  });
  t.same(namesWith(inDays(29)), [], 'a public CA has not renewed it yet');
  t.same(namesWith(inDays(13)), ['certificate_expiring']);
});

t.test('a command for the archive opens it as the server does', async (t) => {
  const encryption = { keyFile: '/key', key: 'k', ownKeys: ['k'], missingKeys: [] };
  const inBucket = {
    ...archive,
    to: 's3://b/p',
    endpoint: 'https://s3.test',
    region: 'r',
    encryption,
  };
  const found = ownConditions({
    ...healthy,
    archive: { ...inBucket, writer: 'a:1', predecessor: 'old' },
  });
  const access = '--backup-endpoint https://s3.test --backup-region r --backup-key-file /key';
  t.match(found, [
    { next: `\`dqlited restore --from s3://b/p --cluster old ${access} --address a:1 /data\`` },
    { next: `\`dqlited check backup s3://b/p ${access}\`` },
  ]);
});

t.test('a leader that an expired certificate hides is still the leader', async (t) => {
  const servers = [1n, 2n, 3n].map((id) => ({ id, address: `s${id}:1`, role: 'voter' }));
  const reportOf = (at: number) => ({
    ...servers[at],
    state: 'member',
    leader: servers[2],
    member: { state: 'follower', unreachable: [] },
  });
  const known = { cluster: 'a', servers, logs: [], empty: new Set(), waitsBecause: undefined };
  const alone = new Map([[1n, reportOf(0)]]);
  for (const more of [
    { reports: new Map([...alone, [2n, reportOf(1)]]), expired: new Set([3n]) },
    { reports: alone, expired: new Set([2n, 3n]) },
    { reports: alone, isLockedOut: true },
  ]) {
    const { conditions = [], leader, survives } = overviewOf({ ...known, ...more } as never);
    t.same([leader?.id, survives], [3n, 0]);
    t.notOk(conditions.some(({ name }) => name === 'no_leader'));
  }
  t.equal(overviewOf({ ...known, reports: alone } as never).leader, undefined, 'a dead one is not');
});

t.test('nobody is told to start servers that an expired certificate hides', async (t) => {
  const servers = [1n, 2n, 3n].map((id) => ({ id, address: `s${id}:1`, role: 'voter' }));
  const overviewWith = (conditions: unknown, more: object) => {
    const self = {
      ...servers[0],
      state: 'member',
      member: { state: 'follower', unreachable: [], conditions },
    };
    const known = { cluster: 'a', servers, logs: [], empty: new Set(), waitsBecause: undefined };
    return overviewOf({ ...known, reports: new Map([[1n, self]]), ...more } as never);
  };
  const own = ownConditions({ ...healthy, certificateEnds: { server: 0 } });
  for (const overview of [
    overviewWith(own, { isLockedOut: true }),
    overviewWith([], { expired: new Set([2n, 3n]) }),
  ]) {
    t.equal(overview.advice.length, 1, overview.advice.join('\n'));
    t.match(overview.advice[0], /dqlited cert renew/);
    t.match(overview.conditions?.at(-1), { name: 'no_leader', next: /dqlited cert renew/ });
  }

  const ofCa = ownConditions({ ...healthy, certificateEnds: { ca: 0 } });
  const { conditions = [] } = overviewWith(ofCa, { expired: new Set([2n, 3n]) });
  t.same(
    conditions.filter(({ name }) => name.endsWith('_expired')).map(({ name }) => name),
    ['ca_expired', 'ca_expired', 'ca_expired'],
    'an expired CA also explains why the other members cannot be reached',
  );
});
