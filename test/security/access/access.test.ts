import { join } from 'node:path';
import t from 'tap';
import { parseAccessFile } from '../../../src/security/access/access-file.ts';
import { PasswordChecks } from '../../../src/security/access/password-checks.ts';
import {
  hashPassword,
  isPassword,
  type PasswordHash,
  parsePasswordHash,
} from '../../../src/security/access/password-hash.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { replaceFile } from '../../support/replace-file.ts';
import { SqlConnection, type WireFailure } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';

const hash = `scrypt:15:8:3:${'a'.repeat(22)}:${'b'.repeat(43)}`;

t.test('the access file gives each name its rights', (t) => {
  const entries = parseAccessFile(
    `
server: server
ops: admin
shop: { shop: write }
grafana: { shop: read, password: "${hash}" }   # for HTTP
boss: { role: admin, password: ${hash} }
reports: { "*": read, reports: write, größe: write }
`,
    'access.yaml',
  );
  const rightsOf = (name: string, ...databases: string[]) => {
    const rights = entries.get(name)?.rights;
    const { changesCluster, speaksRaft } = rights ?? {};
    return [changesCluster, speaksRaft, ...databases.map((database) => rights?.rightTo(database))];
  };
  t.strictSame(rightsOf('server', 'shop'), [true, true, undefined]);
  t.strictSame(rightsOf('ops', 'shop'), [true, false, 'write']);
  t.strictSame(rightsOf('shop', 'shop', 'payroll'), [false, false, 'write', undefined]);
  t.strictSame(rightsOf('grafana', 'shop', 'payroll'), [false, false, 'read', undefined]);
  t.strictSame(rightsOf('boss', 'shop'), [true, false, 'write']);
  const size = Buffer.from('größe').toString('latin1');
  t.strictSame(rightsOf('reports', 'x', 'reports', size), [false, false, 'read', 'write', 'write']);
  t.equal(entries.get('grafana')?.password?.text, hash);
  t.equal(entries.get('boss')?.password?.text, hash);
  t.equal(entries.get('shop')?.password, undefined);
  t.end();
});

t.test('a list grants both pages and manage, and neither implies the other', (t) => {
  const text = 'app: { a: [pages, manage], b: pages, c: manage, d: [read], "e*": [manage, pages] }';
  const { rights } = parseAccessFile(text, 'f').get('app');
  const of = (name) => [rights.rightTo(name), rights.commitsPages(name), rights.manages(name)];
  t.strictSame(['a', 'b', 'c', 'd', 'e1', 'f'].map(of), [
    ['write', true, true],
    ['write', true, false],
    ['write', false, true],
    ['read', false, false],
    ['write', true, true],
    [undefined, false, false],
  ]);
  t.end();
});

t.test('a mistake is reported with its line and the next step, and without passwords', (t) => {
  const cases: [string, RegExp][] = [
    ['', /^f, line 1: nobody could connect with this file: add lines like "ops: admin"$/],
    ['- ops', /^f, line 1: nobody could connect/],
    [
      'ops: admin\nshop: writer',
      /^f, line 2: "shop" must be server, admin, or database permissions/,
    ],
    ['ops:\n', /^f, line 1: "ops" must be server/],
    [
      'ops: admin\n\nshop: { shop: secret }',
      /^f, line 3: the permission of "shop" for "shop" must be /,
    ],
    ['shop: { shop: [] }', /or a list such as/],
    ['shop: { shop: [pages, secret] }', /or a list such as/],
    ['shop: { shop: read, password: secret }', /`dqlited access password` prints the text/],
    ['shop: { role: admin, shop: read }', /"shop" has a role, .* remove its list of databases/],
    ['shop: { *: read }', /^f, line 1: write "\*" in quotes$/],
    ['ops: admin\nops: server', /^f, line 2: this is not YAML: Map keys must be unique/],
    ['ops: admin\n  x: {', /^f, line 1: this is not YAML/],
  ];
  for (const [text, expected] of cases) {
    let message = 'no mistake';
    try {
      parseAccessFile(text, 'f');
    } catch (error) {
      message = (error as Error).message;
    }
    t.match(message, expected, text);
    t.notMatch(message, /secret/);
  }
  t.end();
});

t.test('a password fits only its own hash', (t) => {
  const text = hashPassword('Gr\u00fcn 1');
  const stored = parsePasswordHash(text) as PasswordHash;
  t.ok(isPassword('Gr\u00fcn 1', stored));
  t.ok(isPassword('Gru\u0308n 1', stored), 'the same letter, typed in another way');
  t.notOk(isPassword('Grun 1', stored));
  t.not(hashPassword('Gr\u00fcn 1'), text, 'each hash has a salt of its own');
  for (const wrong of ['secret', 'scrypt:', hash.replace('15', '20'), hash.replace(':8:', ':0:')]) {
    t.equal(parsePasswordHash(wrong), undefined, wrong);
  }
  t.end();
});

t.test(
  'many wrong passwords cause little work, and users who are logged in wait for none',
  async (t) => {
    let compared = 0;
    const checks = new PasswordChecks(async (password) => {
      compared++;
      await new Promise((resolve) => setTimeout(resolve, 20));
      return password === 'right';
    });
    const stored = parsePasswordHash(hash) as PasswordHash;
    const check = async (client: string, password: string) =>
      (await checks.check({ user: 'shop', password, client }, stored)).verdict;
    const first = await Promise.all([
      check('a', 'right'),
      check('a', 'right'),
      check('b', 'right'),
    ]);
    t.strictSame(first, ['right', 'right', 'right']);
    t.equal(compared, 1, 'the same password is compared once');

    const flood = Array.from({ length: 1000 }, (_, i) => check('evil', `wrong ${i}`));
    t.equal(await check('a', 'right'), 'right');
    t.equal(compared, 2, 'the right password needed no comparison, and one of the flood has begun');
    const other = check('c', 'another');
    const verdicts = await Promise.all(flood);
    t.equal(verdicts.filter((verdict) => verdict === 'later').length, 999);
    t.equal(await other, 'wrong', 'another client has its turn');
    t.equal(await check('evil', 'wrong 0'), 'wrong', 'also a wrong password is remembered');
    t.equal(compared, 3);
  },
);

/** Returns a request's error, or "done" if it succeeds. */
async function outcome(request: Promise<unknown>): Promise<string> {
  return request.then(
    () => 'done',
    (error: WireFailure) => `${error.code} ${error.message}`,
  );
}

t.test('a changed access file applies to open connections, under load', async (t) => {
  const file = join(await temporaryDirectory(t), 'access.yaml');
  replaceFile(file, 'nobody: { shop: write }');
  const daemon = await daemonFor(t, ['--access', file]);
  const connection = await SqlConnection.open(daemon.port, 'shop');
  await connection.exec('CREATE TABLE t(x)');
  t.equal(await outcome(SqlConnection.open(daemon.port, 'x')), '23 nobody may not open "x"');

  let stopped = false;
  const load = Array.from({ length: 8 }, async () => {
    const writer = await SqlConnection.open(daemon.port, 'shop');
    for (;;) {
      const response = await outcome(writer.exec('INSERT INTO t VALUES (1)'));
      if (response !== 'done' || stopped) return response;
    }
  });
  await until(
    async () => (await connection.query('SELECT 1 FROM t LIMIT 1')).length > 0,
    () => 'the writers have begun',
  );
  replaceFile(file, 'nobody: { shop: read }');
  const refusal = '8 nobody may only read "shop"';
  t.strictSame(
    await Promise.all(load),
    load.map(() => refusal),
  );
  stopped = true;
  const [[count]] = (await connection.query('SELECT count(*) FROM t')) as [[bigint]];
  t.ok(count > 0n);

  replaceFile(file, 'nobody: {');
  await until(() => /keeping the previous permissions/.test(daemon.log()), daemon.log);
  t.equal(await outcome(connection.exec('DELETE FROM t')), refusal);
  replaceFile(file, 'ops: admin');
  await until(() => /"removed":\["nobody"\]/.test(daemon.log()), daemon.log);
  const lines = daemon
    .log()
    .split('\n')
    .filter((line) => line.includes('"audit"'));
  t.match(lines[0], /"audit":"connected","name":"nobody","proof":"nothing","client":"127/);
  t.ok(lines.some((line) => /"audit":"refused".*may not open/.test(line)));
  t.ok(lines.some((line) => /"audit":"access changed".*"changed":\["nobody"\]/.test(line)));
  t.equal(
    await outcome(connection.query('SELECT 1')),
    '23 nobody has no entry in the access file of this server',
  );
});
