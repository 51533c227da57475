// Plan: long, downloads

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { daemonFor, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { cNodeMissing, startCNode } from './c-node.ts';
import { goReport, pythonReport } from './reports.ts';
import { shellSession } from './shell-session.ts';
import { goProgram, pythonProgram, shellProgram, type Tool } from './tools.ts';

const execute = promisify(execFile);
const deadlineMs = 60_000;

interface Program {
  readonly name: string;
  readonly tool: Tool;
  readonly report: (database: string) => Record<string, unknown>;
  /**
   * The fields of `report` that are expected to differ when the program runs against a C dqlite
   * 1.11.1 server, with their values there.
   */
  readonly onCNode: Record<string, unknown>;
}

// The first run downloads and builds the programs.
t.setTimeout(600_000);

const programs: readonly Program[] = [
  {
    name: 'go-dqlite 3.0.4',
    tool: goProgram(join(import.meta.dirname, 'go/v3')),
    report: (database) => goReport(database, 300),
    onCNode: { manyParameters: 'failed: not an error', writers: { rows: 200, locked: true } },
  },
  {
    name: 'go-dqlite 1.11.5',
    tool: goProgram(join(import.meta.dirname, 'go/v1')),
    report: (database) => goReport(database, 200),
    onCNode: { writers: { rows: 200, locked: true } },
  },
  {
    name: 'dqlite-client, dqlite-dbapi and sqlalchemy-dqlite 0.8.0',
    tool: pythonProgram(),
    report: pythonReport,
    onCNode: { booleans: ['False', 'False'], emptyDates: ['None', 'None'] },
  },
];

const shared = await daemonFor(t);
for (const [i, { name, tool, report }] of programs.entries()) {
  t.test(`a program on ${name} works unchanged`, { skip: tool.missing ?? false }, async (t) => {
    t.same(await reportOf(tool, shared, `app${i}`), report(`app${i}`));
  });
}

// Run the same programs against a C dqlite server, to check that the programs and their expected
// reports are themselves correct.
const skip = cNodeMissing() ?? false;
t.test('the same programs work on a C server', { skip }, async (t) => {
  const node = await startCNode({ directory: await temporaryDirectory(t) });
  t.teardown(() => node.kill());
  for (const [i, { name, tool, report, onCNode }] of programs.entries()) {
    if (tool.missing !== undefined) continue;
    const database = `app${i}`;
    const actual = await reportOf(tool, node, database, ['WRITE_UNTIL_LOCKED=1']);
    t.same(actual, { ...report(database), ...onCNode }, name);
  }
});

const shell = shellProgram();
t.test(
  'the dqlite shell prints the same with dqlited as with a C server',
  { skip: shell.missing ?? cNodeMissing() ?? false },
  async (t) => {
    const node = await startCNode({ directory: await temporaryDirectory(t) });
    t.teardown(() => node.kill());
    const daemon = await daemonFor(t);

    const theirs = await shellSession(t, node.address);
    const ours = await shellSession(t, daemon.address);

    t.same(ours, theirs);
    t.match(ours, { '.leader': /ADDRESS/, 'SELECT * FROM t': /1\|one/ });
  },
);

t.test(
  'the dqlite shell connects to an abstract unix socket',
  { skip: shell.missing ?? false },
  async (t) => {
    const host = `@dqlited-test-${process.pid}`;
    const daemon = await startDaemon({ directory: await temporaryDirectory(t), host });
    t.teardown(() => daemon.kill());

    const args = ['-s', `${host}:${daemon.port}`, 'app', 'SELECT 40 + 2'];
    t.match((await execute('dqlite', args, { timeout: deadlineMs })).stdout, /^42$/m);
  },
);

async function reportOf(
  tool: Tool,
  server: ServerProcess,
  database: string,
  variables: readonly string[] = [],
): Promise<unknown> {
  if (tool.missing !== undefined) throw new Error(tool.missing);
  const args = [...variables, tool.command, ...tool.args, server.address, database];
  const { stdout } = await execute('/usr/bin/env', args, { timeout: deadlineMs });
  return JSON.parse(stdout);
}
