import { spawn } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import t from 'tap';
import { packagedService } from '../../src/cli/local-server.ts';
import { run } from '../../src/cli/main.ts';
import type { Terminal } from '../../src/cli/output/terminal.ts';
import { resolver } from '../../src/runtime/native/resolver.ts';
import { flagOf, settingNames, settingOf, variableOf } from '../../src/settings/options.ts';
import { failedAt } from '../../src/wire/dialing/dial-error.ts';
import { lookupError } from '../../src/wire/dialing/system-lookup.ts';
import { bufferedText } from '../support/buffered-text.ts';
import { outcomeOf } from '../support/built-program.ts';
import { daemonWith, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';
import { freePort } from '../support/server-process.ts';
import { ciOnly, numberSetting } from '../support/settings.ts';
import { until } from '../support/until.ts';

const [done, failed, misused] = [0, 1, 2];

const root = join(import.meta.dirname, '../..');
const directory = await temporaryDirectory(t);

const base = await temporaryDirectory(t);
const daemon = await daemonWith(t, { directory: join(base, 'data') });

interface Ended {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

/** Runs a command line in this process, with `input` as its stdin. */
async function dqlited(
  args: readonly string[],
  { input = '', environment = {} }: { input?: string; environment?: Terminal['environment'] } = {},
): Promise<Ended> {
  const [out, err] = [new PassThrough(), new PassThrough()];
  const code = await run(args, { in: Readable.from([input]), out, err, environment });
  return { code, out: bufferedText(out), err: bufferedText(err) };
}

/** Runs a command line in a separate process. */
function dqlitedProcess(args: readonly string[], variables = {}): Promise<Ended> {
  // biome-ignore lint/style/noProcessEnv: the child inherits the environment
  const env = { ...process.env, ...variables };
  const child = spawn(...outside(join(root, 'bin/dqlited'), args), { cwd: directory, env });
  child.stdin.end();
  return outcomeOf(child);
}

t.test('a command that is used wrongly ends with code 2 and a message', async (t) => {
  const cases: [string[], RegExp][] = [
    [[], /Usage: dqlited/],
    [['nonsense'], /unknown command 'nonsense'/],
    [['start', '--voters', '4'], /--voters must be odd/],
    [['start', '--id', 'x', '--log-level', 'y'], /2 settings need attention/],
    [['sql', 'app', 'SELECT 1', '--format', 'xml'], /must be one of table, json, csv/],
    [['sql', '-s', 'nowhere:0', 'app', 'SELECT 1'], /It must be one or more of HOST:PORT/],
    [['cluster', 'add', '2', '0.0.0.0:9001'], /that other machines can dial/],
    [['cluster', 'assign', '1', 'king'], /It must be one of voter, standby, spare/],
    [['doctor', join(directory, 'none')], /there is no directory/],
    [['sql', 'SELECT 1'], /comes before the SQL, as in: dqlited sql app "SELECT 1"/],
    [['sql', 'SELECT 1', 'notes'], /as in: dqlited sql notes "SELECT 1"/],
    [['sql', 'app', 'SELECT', '1'], /put the SQL in quotes: dqlited sql app "SELECT 1"/],
  ];
  for (const [args, message] of cases) {
    const ended = await dqlited(args);
    t.equal(ended.code, misused, args.join(' '));
    t.match(ended.err, message, args.join(' '));
    t.equal(ended.out, '', args.join(' '));
    t.notMatch(ended.err, /\n {4}at /, args.join(' '));
  }
});

t.test('--help and --version print to stdout and end with code 0', async (t) => {
  const help = await dqlited(['start', '--help']);
  const version = await dqlitedProcess(['--version']);

  t.match(help, { code: done, err: '' });
  t.match(help.out, /Limits:[\s\S]*--busy-timeout <MS>[\s\S]*Examples:/);
  t.match(version, { code: done, out: /^\d+\.\d+\.\d+\n$/ });
});

t.test('a tuning flag works, and is in the reference but not in the help', async (t) => {
  const { out } = await dqlited(['start', '--help']);
  const reference = readFileSync(join(root, 'docs/reference/configuration.md'), 'utf8');
  for (const name of settingNames) {
    const isListed = [out.includes(` ${flagOf(name)} `), reference.includes(variableOf(name))];
    t.strictSame(isListed, [settingOf(name).hidden !== true, true], name);
  }
  const ended = await dqlited(['start', '--live-interval', '0']);
  t.match(ended, { code: misused, err: /--live-interval must be/ });
});

t.test('an error names the variable or file that a setting comes from', async (t) => {
  const taken = createServer().listen(0, '127.0.0.1');
  t.teardown(() => taken.close());
  await once(taken, 'listening');
  const busy = `127.0.0.1:${(taken.address() as AddressInfo).port}`;
  const [file, absent] = [join(directory, 'sources.yaml'), join(directory, 'absent')];
  writeFileSync(file, 'snapshot-trailing: 10\nbusy-timeout: 10\n');
  const start = ['start', '--dry-run', '--data-dir', join(directory, 'sources')];
  const sql = ['sql', 'app', 'SELECT 1'];
  const cases: [args: string[], variables: Record<string, string>, notes: string[]][] = [
    [start, { DQLITED_VOTERS: '4', DQLITED_ID: '7' }, ['--voters comes from DQLITED_VOTERS']],
    [[...start, '--voters', '4'], { DQLITED_VOTERS: '3' }, []],
    [start, { DQLITED_VOTERS: 'x' }, []],
    [
      [...start, '--config', file],
      {},
      [`--snapshot-trailing comes from snapshot-trailing in ${file}`],
    ],
    [start, { DQLITED_CONFIG: absent }, ['--config comes from DQLITED_CONFIG']],
    [start, { DQLITED_ADDRESS: busy }, ['--address comes from DQLITED_ADDRESS']],
    [
      start,
      { DQLITED_TLS_DIR: './absent', DQLITED_TLS: 'required' },
      ['--tls-dir comes from DQLITED_TLS_DIR'],
    ],
    [[...sql, '-s', busy], { DQLITED_TLS_DIR: absent }, ['--tls-dir comes from DQLITED_TLS_DIR']],
    [
      sql,
      { DQLITED_SERVERS: `127.0.0.1:${await freePort()}` },
      ['--servers comes from DQLITED_SERVERS'],
    ],
    [['status'], { DQLITED_DATA_DIR: absent }, ['--data-dir comes from DQLITED_DATA_DIR']],
  ];
  for (const [args, variables, notes] of cases) {
    const { err } = await dqlitedProcess(args, variables);
    const [first, ...rest] = err.trimEnd().split('\n');
    t.match(first, /^dqlited: /);
    t.strictSame(
      rest,
      notes.map((note) => `note: ${note}`),
      first,
    );
  }
});

t.test('--help lists every command under a task, within 80 columns', async (t) => {
  const lines = (await dqlited(['--help'])).out.split('\n');
  const groups = lines.filter((line) => /^\S.*:$/.test(line));

  t.strictSame(
    lines.filter((line) => line.length > 80),
    [],
  );
  t.strictSame(groups, [
    'Options:',
    'Run a server:',
    'Work with data:',
    'Inspect a running cluster:',
    'Configure a cluster:',
    'Back up and restore:',
    'Without a running server:',
    'Get help:',
    'Examples:',
  ]);
});

t.test('the executable ends with the exit code of the command', async (t) => {
  const ended = await dqlitedProcess(['start', '--voters', '4']);

  t.match(ended, { code: misused, out: '', err: /^dqlited: --voters must be odd[^\n]*\n$/ });
});

t.test('a command gives up after one second in which every server refuses it', async (t) => {
  const address = `127.0.0.1:${await freePort()}`;
  const refused = `no server is responding at ${address} (connection refused)`;
  let nowMs = 0;
  t.capture(performance, 'now', () => nowMs);
  const resolve = async (host: string) => {
    if (host === '127.0.0.1') return [host];
    throw failedAt('lookup', lookupError(host, 'ENOTFOUND'));
  };
  t.capture(resolver, 'resolve', resolve);
  t.capture(resolver, 'resolveNow', resolve);
  let attempts = 0;
  const countAttempt = () => attempts++;
  subscribe('net.client.socket', countAttempt);
  t.teardown(() => unsubscribe('net.client.socket', countAttempt));
  const untilAttempts = (count: number) => {
    const wanted = attempts + count;
    return until(() => attempts >= wanted, 'the command tries again');
  };

  const cases: [string[], string][] = [
    [['sql', '-s', address, 'app', 'SELECT 1'], refused],
    [
      ['cluster', 'list', '-s', `${address},name.invalid:1`],
      `${refused}, name.invalid:1 (the name does not resolve)`,
    ],
  ];
  for (const [args, err] of cases) {
    // Use a one-hour timeout, which never expires during the test, so that only the test's own
    // clock can end the command.
    const ended = dqlited([...args, '--timeout', '3600000']);
    await untilAttempts(1);
    nowMs += 1000;
    await untilAttempts(3);
    nowMs += 1;
    t.match(await ended, { code: failed, err });
  }
});

t.test('status ends with code 1 when no server runs', async (t) => {
  const none = join(directory, 'none');

  t.match(await dqlited(['status', '--data-dir', none]), {
    code: failed,
    err: `dqlited: no server is running on ${none}: start one, or name its --data-dir\n`,
  });
});

t.test('commands find the server on this machine through its configuration', async (t) => {
  const config = join(base, 'dqlited.yaml');
  const environment = { DQLITED_CONFIG: config };
  writeFileSync(config, `address: ${daemon.address}\ndata-dir: ${join(base, 'data')}\n`);

  t.match(await dqlited(['status'], { environment }), { code: done, out: daemon.address });
  t.match(await dqlited(['cluster', 'leader'], { environment }), {
    code: done,
    out: `${daemon.address}\n`,
  });
  // A user who cannot read the data directory (simulated here by one that does not exist) still
  // gets the server's address from the configuration file.
  writeFileSync(config, `address: ${daemon.address}\ndata-dir: ${join(base, 'none')}\n`);
  t.match(await dqlited(['sql', 'app', 'SELECT 1 AS one'], { environment }), { code: done });
  // If the configuration file has no `address`, the command uses an address from its `cluster`
  // list.
  writeFileSync(config, `cluster: ${daemon.address}\ndata-dir: ${join(base, 'none')}\n`);
  t.match(await dqlited(['sql', 'app', 'SELECT 1 AS one'], { environment }), { code: done });

  const variables = { DQLITED_ADDRESS: daemon.address };
  t.match(await dqlited(['cluster', 'leader'], { environment: variables }), {
    code: done,
    out: `${daemon.address}\n`,
  });

  const unit = readFileSync(join(root, 'packaging/dqlited.service'), 'utf8');
  t.match(unit, `--config ${packagedService.config} --data-dir ${packagedService.dataDir}\n`);
});

t.test('with one server', async (t) => {
  const servers = ['-s', daemon.address];
  const sql = (text: string, ...flags: string[]): Promise<Ended> =>
    dqlited(['sql', ...servers, 'app', text, ...flags]);

  await t.test('sql runs several statements and prints rows in three formats', async (t) => {
    const table = await sql(
      "CREATE TABLE a (id INTEGER PRIMARY KEY, b TEXT, c BOOLEAN); INSERT INTO a VALUES (9007199254740993, 'x;y', 1); SELECT * FROM a;",
    );
    const json = await sql('SELECT * FROM a', '--format', 'json');
    const csv = await sql('SELECT * FROM a', '--format', 'csv');

    t.match(table, { code: done, err: '' });
    t.equal(
      table.out,
      '              id  b    c\n----------------  ---  -\n9007199254740993  x;y  1\n',
    );
    t.equal(json.out, '[\n  {"id": 9007199254740993, "b": "x;y", "c": 1}\n]\n');
    t.equal(csv.out, 'id,b,c\n9007199254740993,x;y,1\n');
  });

  await t.test('sql prints the stored values, whatever the declared types are', async (t) => {
    await sql(
      "CREATE TABLE d (at DATETIME, done BOOLEAN); INSERT INTO d VALUES (NULL, NULL), ('', 2), (1700000000123, 0)",
    );

    const json =
      '[\n  {"at": null, "done": null},\n  {"at": "", "done": 2},\n  {"at": 1700000000123, "done": 0}\n]\n';
    t.equal((await sql('SELECT * FROM d', '--format', 'json')).out, json);
    t.equal(
      (await sql('SELECT * FROM d', '--format', 'csv')).out,
      'at,done\n,\n"",2\n1700000000123,0\n',
    );
  });

  await t.test(
    'sql stops at the first error, with one line and code 1, and keeps the earlier changes',
    async (t) => {
      const ended = await sql(
        'CREATE TABLE b (x); INSERT INTO nope VALUES (1); CREATE TABLE c (x)',
      );

      t.match(ended, { code: failed, out: '', err: 'dqlited: no such table: nope\n' });
      t.match(
        (await sql("SELECT name FROM sqlite_schema WHERE name IN ('b', 'c')", '--format', 'csv'))
          .out,
        /^name\nb\n$/,
      );
    },
  );

  await t.test(
    'sql reads a script from stdin, and rolls back a transaction that is open at its end',
    async (t) => {
      const input = 'BEGIN;\nINSERT INTO b\nVALUES (1);\n';
      const ended = await dqlited(['sql', ...servers, 'app'], { input });

      t.match(ended, { code: failed, out: '' });
      t.match(ended.err, /rolled back: COMMIT is missing/);
      t.equal((await sql('SELECT count(*) AS n FROM b', '--format', 'csv')).out, 'n\n0\n');
    },
  );

  await t.test(
    'sql runs the first statements before it has read the whole script',
    ciOnly,
    async (t) => {
      const [out, err] = [new PassThrough(), new PassThrough()];
      const blank = Buffer.alloc(1024 ** 2, ' ');
      async function* script(): AsyncGenerator<Buffer> {
        yield Buffer.from("SELECT 'first';\n");
        await once(out, 'readable');
        // The nightly run exceeds V8's maximum string length.
        const megabytes = numberSetting('SCRIPT_MEGABYTES', { short: 8, full: 8, nightly: 520 });
        for (let i = 0; i < megabytes; i++) yield blank;
        yield Buffer.from("\nSELECT 'ü';\nSELECT nope;\n");
      }
      const input = Readable.from(script());
      const args = ['sql', ...servers, 'app', '--format', 'csv'];
      const code = await run(args, { in: input, out, err, environment: {} });

      t.equal(code, failed);
      t.equal(bufferedText(out), "'first'\nfirst\n'ü'\nü\n");
      t.equal(bufferedText(err), 'dqlited: line 4: no such column: nope\n');
    },
  );

  await t.test('sql runs a command of the shell from the command line', async (t) => {
    t.match(await dqlited(['sql', ...servers, 'app', '.tables']), { code: done, out: 'a\nb\n' });
    t.match(await dqlited(['sql', ...servers, 'app', '.schema', 'b']), { out: /^CREATE TABLE b/ });
    t.match(await dqlited(['sql', ...servers, 'app', '.nope']), { code: misused });
  });

  await t.test(
    'the shell runs statements with several lines and commands, and shows an open transaction',
    async (t) => {
      const terminal = (stream: PassThrough): PassThrough & { isTTY: boolean } =>
        Object.assign(stream, { isTTY: true });
      const [input, out, err] = [
        terminal(new PassThrough()),
        terminal(new PassThrough()),
        new PassThrough(),
      ];
      const environment = { NO_COLOR: '1', HOME: directory };
      const ended = run(['sql', ...servers, 'app'], { in: input, out, err, environment });
      for (const line of [
        '.tables',
        'SELECT',
        ' 41 + 1 AS answer;',
        'nonsense;',
        'BEGIN;',
        'INSERT INTO b VALUES (1);',
        'ROLLBACK;',
        '.nope',
        '.quit',
      ]) {
        input.write(`${line}\r`);
      }

      t.equal(await ended, done);
      const screen = bufferedText(out);
      t.match(screen, /a\nb\n/);
      t.match(screen, /answer\n------\n {4}42\n/);
      t.match(screen, /app\*> /);
      t.match(bufferedText(err), /error: near "nonsense": syntax error\n[\s\S]*no command \.nope/);
      t.match(readFileSync(join(directory, '.dqlited_history'), 'utf8'), /^ 41 \+ 1 AS answer;$/m);
      t.equal((await sql('SELECT count(*) AS n FROM b', '--format', 'csv')).out, 'n\n0\n');
    },
  );

  await t.test('cluster list, leader and describe print text or JSON', async (t) => {
    const list = await dqlited(['cluster', 'list', ...servers, '--json']);
    const text = await dqlited(['cluster', 'list', ...servers]);
    const leader = await dqlited(['cluster', 'leader', ...servers]);

    const [{ lastIndex, ...member }] = JSON.parse(list.out);
    t.ok(lastIndex > 0);
    t.strictSame(member, {
      id: 1,
      address: daemon.address,
      role: 'voter',
      leader: true,
      reachable: true,
      follows: true,
      lag: 0,
      answeredMs: 0,
      followedMs: 0,
      failureDomain: 0,
      weight: 0,
    });
    const [head, row] = text.out.split('\n');
    const columns = 'ID ADDRESS ROLE REACHABLE FOLLOWS LAST INDEX LAG ANSWERED DOMAIN WEIGHT';
    t.equal(head?.replaceAll(/ +/g, ' '), columns);
    t.match(row, /^1 +127.* +voter \(leader\) +yes +yes +\d+ +0 +- +0 +0$/);
    t.equal(leader.out, `${daemon.address}\n`);
    t.match(await dqlited(['cluster', 'weight', ...servers, '1', '7']), { code: done });
    t.match(JSON.parse((await dqlited(['cluster', 'describe', ...servers, '1', '--json'])).out), {
      weight: 7,
    });
  });

  await t.test('assigning the role that a server already has succeeds', async (t) => {
    const ended = await dqlited(['cluster', 'assign', ...servers, '1', 'voter']);
    t.match(ended, { code: 0, err: /is already a voter/ });
  });

  await t.test('the only voter can be neither removed nor demoted', async (t) => {
    for (const change of [
      ['remove', '1'],
      ['assign', '1', 'spare'],
      ['assign', daemon.address, 'spare'],
    ]) {
      const ended = await dqlited(['cluster', change[0] ?? '', ...servers, ...change.slice(1)]);
      t.match(ended, { code: failed, err: /the only voter can be neither removed nor demoted/ });
    }
    t.match(await dqlited(['cluster', 'remove', ...servers, '99']), {
      code: misused,
      err: /no server 99 in the cluster/,
    });
  });

  await t.test('dump writes an SQLite file, and leaves no file when it fails', async (t) => {
    const file = join(directory, 'app.db');

    t.match(await dqlited(['dump', ...servers, 'app', file]), {
      code: done,
      out: '',
      err: /^wrote \d+ bytes/,
    });
    t.match(
      await sqlite3(file, 'PRAGMA integrity_check; PRAGMA journal_mode; SELECT b FROM a'),
      'ok\ndelete\nx;y\n',
    );
    t.match(await dqlited(['dump', ...servers, 'nope', join(directory, 'nope.db')]), {
      code: failed,
      err: /there is no database "nope"/,
    });
    t.notOk(existsSync(join(directory, 'nope.db')));
    t.match(await dqlited(['dump', ...servers, 'app', directory]), {
      code: misused,
      err: /is not a regular file/,
    });
    t.strictSame(
      readdirSync(directory).filter((name) => name.endsWith('.tmp')),
      [],
    );
  });
});

t.test('status and doctor read the data directory of a server', async (t) => {
  const dataDir = join(directory, 'server');
  const daemon = await daemonWith(t, { directory: dataDir, id: 3 });

  const status = async () =>
    JSON.parse((await dqlited(['status', '--data-dir', dataDir, '--json'])).out);
  await until(
    async () => Object.values((await status()).longestTurns).every(({ because }) => because),
    'each thread has measured its first turn',
  );
  t.match(await status(), {
    id: 3,
    state: 'leader',
    role: 'voter',
    ready: true,
    leader: { id: 3 },
    longestTurns: { main: { ms: Number, because: String }, raft: { ms: Number, because: String } },
  });
  const { out } = await dqlited(['status', '--data-dir', dataDir]);
  t.match(out, /leader +3 at 127/);
  t.match(out, /longest turns +main thread \d+ ms \(.+\), raft thread \d+ ms \(.+\), in/);
  t.match(await dqlitedProcess(['start', '--data-dir', dataDir]), {
    code: misused,
    err: /in use|uses/,
  });

  t.equal(await daemon.stop(), 0);
  t.notOk(
    readdirSync(dataDir).some((name) => name.startsWith('open-')),
    'a graceful stop closes the log',
  );
  const doctor = await dqlited(['doctor', dataDir, '--json']);
  t.match(doctor, { code: done });
  t.match(JSON.parse(doctor.out), { identity: { id: 3 }, startable: true, lastIndex: 2 });
  const other = await dqlitedProcess(['start', '--data-dir', dataDir, '--id', '4']);
  t.match(other, { code: failed, err: /belongs to server 3 at 127\.0\.0\.1/ });
});

/** Returns the output of the sqlite3 shell. */
function sqlite3(file: string, text: string): Promise<string> {
  const child = spawn('sqlite3', [file, text]);
  let out = '';
  child.stdout.on('data', (bytes) => {
    out += bytes;
  });
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', () => resolve(out));
  });
}
