// Plan: long, downloads

import { execFile } from 'node:child_process';
import { generateKeyPairSync, sign } from 'node:crypto';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { program, temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { freePort, startServer } from '../../support/server-process.ts';
import { nodePackages } from '../interop/tools.ts';
import { codeBlocksOf, root } from './page.ts';

t.setTimeout(600_000);

const page = 'docs/guides/from-libsql.md';
const packages = nodePackages(join(root, 'test/suites/interop/http'));
// biome-ignore lint/style/noProcessEnv: only the download needs it, and it slows every start of Node.js
delete process.env.NODE_EXTRA_CA_CERTS;

const migrations = {
  '0000_customer': `CREATE TABLE customer (id integer PRIMARY KEY, zip integer, plan text);--> statement-breakpoint
    INSERT INTO customer VALUES (1, 10115, 'pro'), (3, NULL, NULL);`,
  '0001_zip': `ALTER TABLE customer ALTER COLUMN "zip" TO "zip" text;--> statement-breakpoint
    ALTER TABLE customer ALTER COLUMN "plan" TO "plan" text NOT NULL DEFAULT 'free';`,
  '0002_name': 'ALTER TABLE customer ADD name text;',
};

t.test(`${page} works as written`, { skip: packages.missing ?? false }, async (t) => {
  const directory = await temporaryDirectory(t);
  const port = await freePort();
  const write = (name: string, text: string): void => {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  };
  /** Runs commands as if in one terminal, which keeps its exported variables. */
  const type = async (commands: string): Promise<string> => {
    const script = `set -eu; . ./profile; { ${commands}\n} 2>&1; export -p > profile`;
    return (await promisify(execFile)(...outside('bash', ['-c', script]), { cwd: directory }))
      .stdout;
  };
  const writeMigrations = (count: number): void => {
    const files = Object.entries(migrations).slice(0, count);
    for (const [tag, sql] of files) write(`drizzle/${tag}.sql`, sql);
    const entries = files.map(([tag], idx) => ({ idx, tag, when: idx + 1, breakpoints: true }));
    write('drizzle/meta/_journal.json', JSON.stringify({ dialect: 'sqlite', entries }));
  };
  /** Writes to a namespace with libSQL itself, and dies before any checkpoint. */
  const inLibsql = (name: string, sql: string): Promise<string> =>
    type(`mkdir -p data.sqld/dbs/${name}; node libsql.mjs ${name} "${sql}" || [ $? = 137 ]`);
  write(
    'libsql.mjs',
    `import { drizzle } from 'drizzle-orm/libsql';
    import { migrate } from 'drizzle-orm/libsql/migrator';
    const db = drizzle('file:data.sqld/dbs/' + process.argv[2] + '/data');
    await db.run('PRAGMA journal_mode=WAL');
    await migrate(db, { migrationsFolder: 'drizzle' });
    await db.run(process.argv[3]);
    process.kill(process.pid, 'SIGKILL');`,
  );
  symlinkSync(join(packages.command, 'node_modules'), join(directory, 'node_modules'));

  // A key and a token in libSQL's formats, which no part of dqlited has made.
  const { privateKey, publicKey } = generateKeyPairSync('ed25519');
  write('jwt.pub', publicKey.export({ format: 'jwk' }).x ?? '');
  const signed = [{ alg: 'EdDSA', typ: 'JWT' }, { p: { rw: { ns: ['acme'] } } }]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  const token = `${signed}.${sign(null, Buffer.from(signed), privateKey).toString('base64url')}`;
  write(
    'profile',
    `export TOKEN=${token} PATH=${dirname(program)}:${dirname(process.execPath)}:$PATH`,
  );
  writeMigrations(2);
  await inLibsql('acme', 'DELETE FROM customer WHERE id = 3');
  await inLibsql('globex', 'DELETE FROM customer WHERE id = 1');

  const blocks = codeBlocksOf(page);
  const checks: [string, (output: string) => unknown][] = [
    ['cert init', () => {}],
    [
      '--dry-run',
      async (output) => {
        t.match(output, /a real run would report: 2 imported\n.*\n2 imported\n$/s);
        t.match(output, /customer.zip.*\nfor name in acme; /);
        t.match(output, /customer.plan.*\nfor name in globex; /);
        write('repair.sh', output.match(/^for .*?^done$/gms)?.join('\n') ?? '');
        await inLibsql('acme', "INSERT INTO customer VALUES (2, '10115', 'pro')");
      },
    ],
    ['--rehearse', (output) => t.match(output, /acme +0 +nothing\n.*globex +0 +nothing\n/s)],
    ['--yes', (output) => t.match(output, /\n1 replaced, 1 unchanged\n.*\n2 unchanged\n$/s)],
    [
      'repair.sh',
      async () => {
        const checked = await type("dqlited sql --each '*' 'PRAGMA integrity_check'");
        t.match(checked, /acme +ok\nglobex +ok\n/);
        writeMigrations(3);
      },
    ],
    ['app.mjs', (output) => t.equal(output, '[ { id: 1 }, { id: 2 } ]\n')],
    ['migrate', (output) => t.match(output, /up to 0001_zip.sql.*\n2 migrated/)],
  ];
  for (const { code: original, language } of blocks) {
    const code = original.replaceAll(':9001', `:${port}`);
    if (language !== 'sh') write(/^\S+ (\S+)/.exec(code)?.[1] ?? '', code);
    else if (code.startsWith('dqlited start')) {
      const args = ['-c', `cd ${directory}; . ./profile; exec ${code}`];
      const server = await startServer({ command: 'bash', args, port, ready: 'ready' });
      t.teardown(() => server.kill());
    } else {
      const [command = 'a check', check] = checks.shift() ?? [];
      t.match(code, command);
      await check?.(await type(code).catch((error) => String(t.fail(`${code}${error.stdout}`))));
    }
  }
  t.strictSame(checks, []);
});
