// Plan: long, downloads

/** Libraries that search vectors must get from a cluster what they get from a local libSQL file. */
import { execFile } from 'node:child_process';
import { copyFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { numberSetting, sampleOf } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { nodePackages, shippedNode } from './tools.ts';

// The first run installs the packages.
t.setTimeout(900_000);

/** Each library's field with the name of a row. */
const nameFields = { langchain: 'pageContent', mastra: 'id' };
const libraries = sampleOf('VECTOR_LIBRARIES', Object.entries(nameFields), 1);
const servers = numberSetting('VECTOR_SERVERS', { short: 1, full: 1, nightly: 3 });

const tools = {
  ...Object.fromEntries(
    libraries.map(([name]) => [name, nodePackages(join(import.meta.dirname, name))]),
  ),
  // Mastra needs Node.js 22 or later.
  node: shippedNode(),
};
const skip = Object.values(tools).find(({ missing }) => missing)?.missing ?? false;
const noTelemetry = ['DO_NOT_TRACK=1', 'MASTRA_TELEMETRY_DISABLED=1', 'LANGSMITH_TRACING=false'];

t.test('vector stores', { skip, timeout: 600_000 }, async (t) => {
  const cluster = await TestCluster.of(t, servers);
  // This is a follower, if there is one.
  const { address } = cluster.nodes[(await cluster.leader()).id % servers];
  for (const [library, nameField] of libraries) {
    await t.test(library, { timeout: 300_000 }, async (t) => {
      const cwd = await temporaryDirectory(t);
      symlinkSync(join(tools[library].command, 'node_modules'), join(cwd, 'node_modules'));
      copyFileSync(join(import.meta.dirname, library, 'job.mjs'), join(cwd, 'job.mjs'));
      const run = async (url: string) => {
        const line = outside('env', [...noTelemetry, tools.node.command, 'job.mjs', url]);
        return JSON.parse((await promisify(execFile)(...line, { cwd })).stdout);
      };
      const local = await run('file:local.db');
      const names = (found) => found.map((one) => one[nameField]);
      t.strictSame(names(local.nearest), ['east', 'north-east'], 'the job finds the nearest rows');
      t.strictSame(await run(`http://${address}/${library}/`), local);
    });
  }
});
