// Plan: nightly "installs Mastra and its many packages", downloads

import { execFile, spawn } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { ask } from '../../support/web-client.ts';
import { publicCluster } from './public-cluster.ts';
import { nodePackages, nodeProject, shippedNode } from './tools.ts';

// The first run installs the packages.
t.setTimeout(900_000);

const tools = {
  drizzle: nodePackages(join(import.meta.dirname, 'migrations')),
  mastra: nodeProject(join(import.meta.dirname, 'mastra')),
  // Mastra needs Node.js 22 or later, so run it with this pinned release rather than the Node.js
  // that runs the tests.
  node: shippedNode(),
};
const skip = Object.values(tools).find(({ missing }) => missing)?.missing ?? false;

/**
 * Sets up a drizzle-kit project. The returned function migrates its table to a given column
 * definition.
 */
async function drizzleProject(t, url, authToken, environment) {
  const cwd = await temporaryDirectory(t);
  symlinkSync(join(tools.drizzle.command, 'node_modules'), join(cwd, 'node_modules'));
  const config = {
    dialect: 'turso',
    schema: 'schema.mjs',
    out: 'out',
    dbCredentials: { url, authToken },
  };
  writeFileSync(join(cwd, 'drizzle.config.json'), JSON.stringify(config));
  return async (column) => {
    writeFileSync(
      join(cwd, 'schema.mjs'),
      `import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';
      export const users = sqliteTable('users', { id: integer().primaryKey(), name: ${column} });`,
    );
    for (const command of ['generate', 'migrate']) {
      const line = [...environment, process.execPath, 'node_modules/drizzle-kit/bin.cjs', command];
      await promisify(execFile)(...outside('env', line), { cwd });
    }
  };
}

t.test(
  'drizzle-kit changes a column, and Mastra finds vectors, when the leader dies half-way',
  { skip },
  async (t) => {
    const { cluster, ports, signer, web } = await publicCluster(t);
    const leader = await cluster.leader();
    const base = `https://localhost:${ports[leader.id % 3]}`;
    const token = signer.token({});
    const environment = [
      `NODE_EXTRA_CA_CERTS=${web.files.ca}`,
      'DO_NOT_TRACK=1',
      'MASTRA_TELEMETRY_DISABLED=1',
    ];
    const sql = async (body) =>
      JSON.parse((await ask(`${base}/app`, { ca: web.texts.ca, token, body })).body);

    const migrate = await drizzleProject(t, `${base}/app/`, token, environment);
    await migrate('text()');
    await sql("INSERT INTO users (name) VALUES ('kept')");
    const script = join(tools.mastra.command, 'vectors.mjs');
    const line = [...environment, tools.node.command, script, `${base}/vectors/`, token];
    const mastra = spawn(...outside('env', line), { stdio: ['pipe', 'pipe', 'inherit'] });
    t.teardown(() => void mastra.kill('SIGKILL'));
    const lines = createInterface({ input: mastra.stdout })[Symbol.asyncIterator]();
    t.equal((await lines.next()).value, 'half');

    await leader.process.kill();
    mastra.stdin.write('\n');
    t.match(JSON.parse((await lines.next()).value), {
      before: ['45', '20', '0'],
      after: ['40', '45', '55'],
      even: ['40', '0', '90'],
      vector: [1, 0, 0],
      index: { dimension: 3, count: 6 },
      refusal: /expects 3 dimensions but got 2/,
    });
    await migrate("text().notNull().default('x')");
    await sql('INSERT INTO users DEFAULT VALUES');
    t.strictSame(await sql('SELECT name FROM users'), [{ name: 'kept' }, { name: 'x' }]);
    t.match(await sql('INSERT INTO users (name) VALUES (NULL)'), {
      code: 'SQLITE_CONSTRAINT_NOTNULL',
    });
  },
);
