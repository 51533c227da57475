// Plan: long

import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { promisify } from 'node:util';
import t from 'tap';
import { escaped, escapedLines } from '../../src/base/terminal-text.ts';
import { run } from '../../src/cli/main.ts';
import { Cluster } from '../../src/wire/queries/cluster.ts';
import { bufferedText } from '../support/buffered-text.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';

/**
 * Control sequences that set the window title, ring the bell, turn text red (in two ways), and
 * delete.
 */
const parts = ['\u001b]0;x', '\u0007', '\u001b[31m', '\u009b31m', '\u007f'];
const harmful = parts.join('');
const harmless = '\\u001b]0;x\\u0007\\u001b[31m\\u009b31m\\u007f';

t.test('control characters are escaped, and other characters are unchanged', (t) => {
  t.equal(escaped(`é日本 ${harmful}\n\t`), `é日本 ${harmless}\\n\\t`);
  t.equal(escapedLines(`a\n\tb${harmful}`), `a\n\tb${harmless}`);
  t.end();
});

t.test('no command prints control characters from names or values on a terminal', async (t) => {
  const directory = await temporaryDirectory(t);
  const daemon = await startDaemon({ directory });
  t.teardown(() => daemon.kill());
  const servers = ['--servers', daemon.address];
  /** Returns a command's output on a terminal. `input` is typed into the shell. */
  const outputOf = async (args: readonly string[], input?: string): Promise<string> => {
    const [out, err] = [new PassThrough(), new PassThrough()];
    const keyboard = Object.assign(Readable.from(input === undefined ? [] : [input]), {
      isTTY: input !== undefined,
    });
    const terminal = { in: keyboard, out: Object.assign(out, { isTTY: true }), err };
    await run(args, { ...terminal, environment: { NO_COLOR: '1', HOME: directory } });
    return [out, err].map(bufferedText).join('');
  };
  const table = `"${harmful}"`;
  const create = `CREATE TABLE ${table} (${table}); INSERT INTO ${table} VALUES ('${harmful}')`;
  await outputOf(['sql', ...servers, harmful, create]);
  await new Cluster([daemon.address]).add(2n, `${harmful}:1`);

  const commands: (readonly [args: readonly string[], input?: string])[] = [
    [['status', '--data-dir', directory]],
    [['status', '--data-dir', directory, '--json']],
    [['cluster', 'list', ...servers]],
    [['cluster', 'upgrade-check', '--data-dir', directory]],
    [['database', 'list', ...servers]],
    [['cluster', 'remove', ...servers, '9']],
    [['sql', ...servers, harmful, `SELECT * FROM ${table}`]],
    [['sql', ...servers, harmful, `SELECT * FROM ${table}`, '--format', 'json']],
    [['sql', ...servers, harmful, `SELECT * FROM ${table}`, '--format', 'csv']],
    [['sql', ...servers, harmful, `SELECT * FROM "absent ${harmful}"`]],
    [['sql', ...servers, harmful], '.tables\r.schema\r.cluster\r.quit\r'],
  ];
  for (const [args, input] of commands) {
    const text = await outputOf(args, input);
    t.ok(text.includes('u001b]0;x'), `${args.slice(0, 2).join(' ')} shows the name`);
    t.same(partsIn(text), [], text);
  }
});

t.test('the log on a terminal has no control characters from its fields', async (t) => {
  const directory = await temporaryDirectory(t);
  const program = join(directory, 'log.mjs');
  const module = join(import.meta.dirname, '../../src/observe/logging.ts');
  writeFileSync(
    program,
    `import { createLogger } from ${JSON.stringify(module)};
    const text = ${JSON.stringify(harmful)};
    const logger = await createLogger('info', { NO_COLOR: '1' });
    logger.warn({ text, err: new Error(text) }, 'message');`,
  );
  const command = `${process.execPath} --import=tsx ${program}`;
  // `script` runs the command on a terminal.
  const { stdout } = await promisify(execFile)(
    ...outside('script', ['-qec', command, '/dev/null']),
  );
  t.ok(stdout.includes(`"text":"${harmless}"`), stdout);
  t.same(partsIn(stdout), []);
});

function partsIn(text: string): string[] {
  return parts.filter((part) => text.includes(part));
}
