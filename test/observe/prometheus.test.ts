// Plan: long

import { execFileSync, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse } from 'yaml';
import { connect } from '../../src/client/index.ts';
import { prometheusProgram } from '../suites/interop/tools.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { freePort } from '../support/server-process.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

const packaging = join(import.meta.dirname, '../../packaging');
const { missing } = prometheusProgram('promtool');
/** A range that covers every sample, so that late or failed scrapes do not affect a query. */
const wholeRun = '1h';

/** Returns the expressions of all panels, with Grafana's variables substituted. */
function dashboardExpressions(): string[] {
  const dashboard = JSON.parse(readFileSync(join(packaging, 'grafana-dashboard.json'), 'utf8'));
  return dashboard.panels
    .flatMap(({ targets = [] }: { targets?: { expr: string }[] }) => targets)
    .map(({ expr }: { expr: string }) =>
      expr.replaceAll('$__rate_interval', wholeRun).replaceAll(/\$(job|instance)/g, '.+'),
    );
}

/** Returns the metric names that the alert rules use. */
function alertMetrics(): string[] {
  const text = readFileSync(join(packaging, 'prometheus-alerts.yml'), 'utf8');
  const rules = parse(text).groups.flatMap(({ rules }: { rules: { expr: string }[] }) => rules);
  return rules.flatMap(({ expr }: { expr: string }) => expr.match(/dqlited_\w+/g) ?? []);
}

t.test('the alerts fire when they should', { skip: missing ?? false }, async (t) => {
  const promtool = (...args: string[]): string =>
    execFileSync('promtool', args, { cwd: packaging, encoding: 'utf8' });
  t.match(promtool('check', 'rules', 'prometheus-alerts.yml'), 'SUCCESS');
  t.match(promtool('test', 'rules', 'prometheus-alerts.test.yml'), 'SUCCESS');
});

t.test(
  'Prometheus finds a value for each expression of the dashboard and the alerts',
  { skip: missing ?? false },
  async (t) => {
    // Only servers with an archive export the archive metrics.
    const cluster = await TestCluster.of(t, 3, ['--backup-to', await temporaryDirectory(t)]);
    const database = await connect({ servers: cluster.addresses, database: 'app' });
    t.teardown(() => database.close());
    await database.exec('CREATE TABLE t (x)');
    await database.exec('INSERT INTO t VALUES (1)');
    await t.rejects(database.exec('INSERT INTO missing VALUES (1)'));

    const text = await (await fetch(`http://${cluster.addresses[0]}/metrics`)).text();
    execFileSync('promtool', ['check', 'metrics'], { input: text });

    const directory = await temporaryDirectory(t);
    const port = await freePort();
    const targets = JSON.stringify(cluster.addresses);
    writeFileSync(
      join(directory, 'prometheus.yml'),
      `scrape_configs: [{job_name: db, scrape_interval: 1s, static_configs: [{targets: ${targets}}]}]`,
    );
    const prometheus = spawn(
      'prometheus',
      [
        `--config.file=${directory}/prometheus.yml`,
        `--storage.tsdb.path=${directory}/data`,
        `--web.listen-address=127.0.0.1:${port}`,
      ],
      { stdio: 'ignore' },
    );
    t.teardown(() => prometheus.kill('SIGKILL'));

    /** Evaluates an expression. Returns no values while Prometheus is starting. */
    const valuesOf = async (expression: string): Promise<string[]> => {
      const url = `http://127.0.0.1:${port}/api/v1/query?query=${encodeURIComponent(expression)}`;
      const response = await fetch(url).catch(() => undefined);
      if (response === undefined || response.status === 503) return [];
      const { data, error } = (await response.json()) as {
        data?: { result: { value: [number, string] }[] };
        error?: string;
      };
      if (data === undefined) throw new Error(`${expression}: ${error}`);
      return data.result.map(({ value }) => value[1]);
    };
    const expressions = [...dashboardExpressions(), ...alertMetrics()];
    t.ok(expressions.length > 40);
    for (const expression of expressions) {
      await until(
        async () => (await valuesOf(expression)).length > 0,
        () => expression,
      );
    }
    const isLeader = `last_over_time(dqlited_raft_is_leader[${wholeRun}])`;
    await until(
      async () => (await valuesOf(isLeader)).length === 3,
      () => 'every server has been scraped',
    );
    t.same(await valuesOf(`sum(${isLeader})`), ['1']);
  },
);
