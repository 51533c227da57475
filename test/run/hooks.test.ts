// Plan: long, downloads

// The startup hooks. Without LD_PRELOAD, a driver that uses libsqlite3 behaves like one that has its own
// SQLite. interop/own-sqlite.test.ts has the drivers that take long to install.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { nodeRelease, pythonProgram, shippedNode } from '../suites/interop/tools.ts';
import { program } from '../support/daemon.ts';
import { sampleOf } from '../support/settings.ts';
import { required } from './application.ts';
import { launcherFor, printed42 } from './launcher.ts';

const { cwd, run, runDirectly } = await launcherFor(t);
const flags = ['--no-preload'];
const node = required(shippedNode());
const python = '/usr/bin/python3';

const inNode = "console.log(new DatabaseSync('app.db').prepare('SELECT v FROM t').get().v)";
const required42 = `const { DatabaseSync } = require('node:sqlite'); ${inNode}`;
const imported42 = `import { DatabaseSync } from 'node:sqlite'; ${inNode}`;
const inPython =
  "import sqlite3; print(*sqlite3.connect('app.db').execute('SELECT v FROM t').fetchone())";
const inRuby =
  "require 'sqlite3'; puts SQLite3::Database.new('app.db', readonly: true).get_first_value('SELECT v FROM t')";
const inApsw = `
import apsw
apsw.config(apsw.SQLITE_CONFIG_MEMSTATUS, False)
print(apsw.Connection('app.db').execute('SELECT v FROM t').get)`;

const drivers = {
  'node:sqlite in an ES module': [node, '--input-type=module', '-e', imported42],
  'node:sqlite under another name': [node, '-e', required42.replaceAll('DatabaseSync', 'Database')],
  'node:sqlite in a worker': [
    node,
    '-e',
    `new worker_threads.Worker(${JSON.stringify(required42)}, { eval: true })`,
  ],
  'node:sqlite': [node, '-e', required42],
  "Python's sqlite3": [python, '-c', inPython],
  "Ruby's sqlite3": ['ruby', '-w', '-e', inRuby],
};

t.test('APSW needs no line', async (t) => {
  t.strictSame(await run([required(pythonProgram('apsw')), '-c', inApsw], { flags }), printed42);
});

// The next test also runs the last three.
for (const [driver, words] of sampleOf('HOOKED_DRIVERS', Object.entries(drivers), 1)) {
  t.test(`${driver} needs no line`, async (t) => {
    t.strictSame(await run(words, { flags }), printed42);
  });
}

t.test("the user's own hooks run, and can use the database", async (t) => {
  mkdirSync(join(cwd, 'site'));
  const files = { 'site/sitecustomize.py': inPython, 'own.rb': inRuby };
  for (const [name, code] of Object.entries(files)) writeFileSync(join(cwd, name), code);
  writeFileSync(join(cwd, 'own.cjs'), required42);
  const variables = ['NODE_OPTIONS=--require ./own.cjs', 'PYTHONPATH=site', 'RUBYOPT=-r./own.rb'];
  const script = `${node} -e 0; ${python} -c pass; ruby -e 0`;
  t.has(await run(['sh', '-c', script], { flags, variables }), { out: '42\n42\n42\n', err: '' });
});

t.test("a script's own options apply, and do not cost it the extension", async (t) => {
  writeFileSync(join(cwd, '.env'), 'NODE_OPTIONS="--title=titled" # a comment\n');
  const titled = [node, '-e', `if (process.title === 'titled') { ${required42} }`];
  for (const words of [
    ['env', 'NODE_OPTIONS=--title=titled', ...titled],
    ['env', '-u', 'NODE_OPTIONS', node, '-e', required42],
    [node, '--env-file=.env', ...titled.slice(1)],
    ['env', 'PYTHONPATH=/nowhere', required(pythonProgram('apsw')), '-c', inApsw],
  ]) {
    t.strictSame(await run(words), printed42, words[1]);
  }
  const inRubyOptions = 'puts ENV["RUBYOPT"]';
  const { out } = await run(['env', 'RUBYOPT=-W0', 'ruby', '-e', inRubyOptions]);
  t.match(out, /^-r\S+dqlited-ruby.rb -W0\n$/);
  t.has(await run(['env', 'NODE_OPTIONS=x', 'printenv', 'NODE_OPTIONS']), { out: 'x\n' });
});

t.test('only dqlited run leaves NODE_OPTIONS to its program', async (t) => {
  writeFileSync(join(cwd, 'agent.cjs'), "console.log('agent')");
  const variables = ['NODE_OPTIONS=--require ./agent.cjs'];
  t.has(await run([node, '-e', '0'], { variables }), { out: 'agent\n' });
  t.match(await runDirectly([...variables, program, 'start', '--help']), { out: /^agent$/m });
});

t.test('Python sees the same path and modules as without dqlited', async (t) => {
  const code = `
import sys, sqlite3, _sqlite3, sitecustomize
print(sys.path, sitecustomize.__file__, type(_sqlite3.__loader__), type(_sqlite3.__spec__.loader))`;
  t.equal((await run([python, '-c', code])).out, (await runDirectly([python, '-c', code])).out);
});

t.test('Node.js warns that node:sqlite is experimental only if the program uses it', async (t) => {
  const node22 = required(nodeRelease('22.13.0'));
  const unused = await run([node22, '-e', "require('node:module').syncBuiltinESMExports()"]);
  t.match(unused.err, /^dqlited: the program has not opened.*\n$/);
  for (const words of [
    ['-e', required42],
    ['--input-type=module', '-e', imported42],
  ]) {
    const { err, out } = await run([node22, ...words]);
    t.equal(out, '42\n');
    t.equal(err.match(/ExperimentalWarning: SQLite/g)?.length, 1);
  }
});

t.test("a program under Node.js's permission model still starts", async (t) => {
  t.has(await run(['sh', '-c', `${node} --permission -p 42`]), { code: 0, out: '42\n' });
});

t.test('--no-hooks leaves the variables alone', async (t) => {
  const script = 'echo "$NODE_OPTIONS$BUN_OPTIONS$RUBYOPT$PYTHONPATH"';
  t.has(await run(['sh', '-c', script], { flags: ['--no-hooks'] }), { out: '\n' });
});
