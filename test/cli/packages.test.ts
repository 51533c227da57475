// Plan: long

import { execFile } from 'node:child_process';
import { mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { daemonCommand, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';
import { freePort, startServer } from '../support/server-process.ts';

const root = join(import.meta.dirname, '../..');

async function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(...outside(program, args), { cwd });
  return stdout;
}

/**
 * Packs one of this repository's packages into the given directory, and returns the tarball's path.
 */
async function pack(directory: string, ...options: string[]): Promise<string> {
  const report = await run(
    root,
    'npm',
    'pack',
    '--json',
    '--pack-destination',
    directory,
    ...options,
  );
  const [{ filename }] = JSON.parse(report.slice(report.indexOf('[')));
  return join(directory, filename);
}

/**
 * Installs `dqlited` as npm would, but takes the dependencies from this repository instead of the
 * network.
 */
async function installProgram(directory: string): Promise<string> {
  const program = join(directory, 'node_modules/dqlited');
  await mkdir(program, { recursive: true });
  await run(program, 'tar', '-xzf', await pack(directory), '--strip-components=1');
  const { dependencies } = JSON.parse(await readFile(join(program, 'package.json'), 'utf8'));
  for (const name of Object.keys(dependencies)) {
    const link = join(directory, 'node_modules', name);
    await mkdir(dirname(link), { recursive: true });
    await symlink(join(root, 'node_modules', name), link);
  }
  return program;
}

const query = `connect({ servers: [process.argv[2]], database: 'app' }).then(async (database) => {
  console.log(await database.query('SELECT 42 AS answer').first());
  database.close();
});`;

/**
 * A program that uses a package's types. The marked line must fail to compile, because the
 * constructor is internal.
 */
const typed = (name: string): string => `
import { ClientError, connect, type ReservedSession, type Row, type Rows } from '${name}';
export async function first(sql: string): Promise<Row | undefined> {
  using database = await connect({ servers: ['127.0.0.1:9001'], database: 'app' });
  const rows: Rows = database.query(sql, [1, 'a', null], { timeoutMs: 10 });
  return rows.first().catch((error: unknown) => {
    if (error instanceof ClientError && error.code === 'busy') return undefined;
    throw error;
  });
}
// @ts-expect-error
export const run = (session: ReservedSession) => session.end();
`;

// Allow extra time, because npm and the compiler are slow on a busy machine.
t.setTimeout(300_000);

t.test('both npm packages work where they are installed', async (t) => {
  const program = await installProgram(await temporaryDirectory(t));
  const directory = await temporaryDirectory(t);
  const command = daemonCommand({ directory, port: await freePort() });
  const server = await startServer({ ...command, command: join(program, 'bin/dqlited') });
  t.teardown(() => server.kill());

  const project = await temporaryDirectory(t);
  const client = await pack(project, '--workspace', '@dqlited/client');
  await run(project, 'npm', 'install', '--offline', '--no-audit', '--no-fund', client);
  t.strictSame(await readdir(join(project, 'node_modules')), ['.package-lock.json', '@dqlited']);
  await symlink(program, join(project, 'node_modules/dqlited'));
  const programs = {
    'import.mjs': `import { connect } from '@dqlited/client';\n${query}`,
    'require.cjs': `const { connect } = require('@dqlited/client');\n${query}`,
    'program.mjs': `import { connect } from 'dqlited';\n${query}`,
  };
  for (const [name, text] of Object.entries(programs)) {
    await writeFile(join(project, name), text);
    t.equal(await run(project, process.execPath, name, server.address), '{ answer: 42 }\n', name);
  }

  await writeFile(
    join(project, 'rows.mjs'),
    `import { connect } from '@dqlited/client';
    const database = await connect({ servers: [process.argv[2]], database: 'app' });
    await database.exec('SELECT 1').catch((error) => console.log(error.errorName));
    await database.close();`,
  );
  t.equal(
    await run(project, process.execPath, 'rows.mjs', server.address),
    'rowsYielded\n',
    "the bundle has the messages by which it identifies a server's errors",
  );

  await writeFile(
    join(project, 'uncaught.mjs'),
    "import { connect } from '@dqlited/client';\nawait connect('nonsense://');",
  );
  const stderr = await run(project, process.execPath, 'uncaught.mjs').catch(
    (error) => error.stderr,
  );
  t.match(stderr, /MisuseError/);
  t.notMatch(stderr, /.{1000}/, 'an uncaught error does not print a minified source line');

  await t.test('their types compile', async (t) => {
    const sources = {
      'import.mts': '@dqlited/client',
      'require.cts': '@dqlited/client',
      'program.mts': 'dqlited',
    };
    for (const [file, name] of Object.entries(sources))
      await writeFile(join(project, file), typed(name));
    await writeFile(join(project, 'globals.d.ts'), 'interface AbortSignal {}');
    const compiler = join(root, 'node_modules/typescript/bin/tsc');
    const options = ['--noEmit', '--strict', '--module', 'nodenext', '--skipDefaultLibCheck'];
    const language = ['--target', 'es2023', '--lib', 'es2023,esnext.disposable'];
    const files = [...Object.keys(sources), 'globals.d.ts'];
    await t.resolves(run(project, process.execPath, compiler, ...options, ...language, ...files));
  });
});
