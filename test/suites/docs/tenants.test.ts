// Plan: long, downloads

import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { program, temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { freePort, startServer } from '../../support/server-process.ts';
import { ask } from '../../support/web-client.ts';
import { nodePackages } from '../interop/tools.ts';
import { codeBlocksOf, root } from './page.ts';

t.setTimeout(600_000);

const packages = nodePackages(join(root, 'test/suites/interop/http'));
// biome-ignore lint/style/noProcessEnv: only the download needs it, and it slows every start of Node.js
delete process.env.NODE_EXTRA_CA_CERTS;

t.test(
  'docs/guides/tenants.md works as written',
  { skip: packages.missing ?? false },
  async (t) => {
    const directory = await temporaryDirectory(t);
    const port = await freePort();
    const origin = `https://127.0.0.1:${port}`;
    for (const folder of ['node_modules', 'migrations']) mkdirSync(join(directory, folder));
    symlinkSync(root, join(directory, 'node_modules/dqlited'));
    for (const name of ['node_modules/@libsql', 'node_modules/drizzle-orm'])
      symlinkSync(join(packages.command, name), join(directory, name));
    const path = `${dirname(program)}:${dirname(process.execPath)}`;
    writeFileSync(join(directory, 'profile'), `export PATH=${path}:$PATH`);
    /** Runs commands as if in one terminal, which keeps its exported variables. */
    const type = async (commands: string): Promise<string> => {
      const script = `set -eu; . ./profile; { ${commands}\n} 2>&1; export -p > profile`;
      const line = outside('bash', ['-c', script]);
      return (await promisify(execFile)(...line, { cwd: directory })).stdout;
    };
    const trusting = 'NODE_EXTRA_CA_CERTS=dqlited-certs/backend/ca.crt';
    const notes = 'dqlited sql tenant-acme "SELECT text FROM notes" --format csv';
    let beforeMistake = '';

    const checks: Record<string, (output: string) => Promise<unknown> | unknown> = {
      'Sign up': () => type('node sign-up.mjs'),
      'With Drizzle': (output) => t.equal(output, "[ { id: 1, text: 'Welcome' } ]\n"),
      'Connect with a token': (output) => t.match(output, /^Welcome$/m),
      'Migrate all tenants': (output) => t.match(output, /0002_done.sql\n[\s\S]*1 migrated/),
      'See all tenants': async (output) => {
        t.match(output, /^tenant-acme +1$/m);
        t.match(output, /^template .* ([\da-f]{12}) .*\ntenant-acme .* \1 /m);
        const watch = `import { live } from './live.mjs';
        const url = '${origin}/tenant-acme';
        const headers = { authorization: 'Bearer ' + process.env.TOKEN };
        for await (const [{ done }] of live(url, process.env.TOKEN, 'SELECT done FROM notes')) {
          console.log(done);
          if (done) break;
          await fetch(url, { method: 'POST', headers, body: 'UPDATE notes SET done = 1' });
        }`;
        writeFileSync(join(directory, 'watch.mjs'), watch);
        t.equal(await type(`${trusting} node watch.mjs`), '0\n1\n');
        const preflight = await ask(`${origin}/tenant-acme/live`, {
          ca: readFileSync(join(directory, 'dqlited-certs/backend/ca.crt'), 'utf8'),
          method: 'OPTIONS',
          headers: {
            origin: 'https://app.example.com',
            'access-control-request-method': 'POST',
            'access-control-request-headers': 'authorization',
          },
        });
        t.match(preflight.headers, { 'access-control-allow-headers': 'authorization' });
        t.match(await type('dqlited database get tenant-acme max-size'), /^100 ?Mi?B/);
      },
      'Limit, suspend and revoke': async (output) => {
        t.match(output, /^tenant-acme uses \d+ of 1073741824 bytes\n$/);
        t.match(await type(`! ${trusting} node tenant.mjs`), /the token was revoked/);
        beforeMistake = (await type('date -u +%FT%T.%3NZ')).trim();
        await type('dqlited sql tenant-acme "DELETE FROM notes"');
      },
      'Bill tenants': (output) => t.match(output, /^tenant-acme( [\d.]+){4}\n.*\ntenant-acme /),
      'Restore one tenant': async () => t.match(await type(notes), /Welcome/),
      'Export and delete': async () => {
        t.ok(readFileSync(join(directory, 'acme.db')).includes('Welcome'));
        t.match(await type('dqlited database list --json').then(JSON.parse), { length: 1 });
        t.match(
          await type(`export TOKEN=$(node sign-up.mjs); ${trusting} node tenant.mjs`),
          /Welcome/,
        );
      },
    };
    for (const { code: original, language, section } of codeBlocksOf('docs/guides/tenants.md')) {
      const code = original
        .replaceAll(':9001', `:${port}`)
        .replace('10 minutes ago', beforeMistake);
      if (language !== 'sh')
        writeFileSync(join(directory, /^\S+ (\S+)/.exec(code)?.[1] ?? ''), code);
      else if (code.startsWith('dqlited start')) {
        const args = ['-c', `cd ${directory}; . ./profile; exec ${code}`];
        const server = await startServer({ command: 'bash', args, port, ready: 'ready' });
        t.teardown(() => server.kill());
      } else {
        const output = await type(code).catch((error) => t.fail(`${code}${error.stdout}`));
        await checks[section]?.(output);
        delete checks[section];
      }
    }
    t.strictSame(Object.keys(checks), [], 'every section was checked');
  },
);
