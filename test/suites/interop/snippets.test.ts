// Plan: long, downloads

import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';

const root = join(import.meta.dirname, '../../..');

t.test(
  'the examples in docs/guides/client.md have correct types, and run one after the other',
  async (t) => {
    const page = readFileSync(join(root, 'docs/guides/client.md'), 'utf8');
    const examples = [...page.matchAll(/^```ts\n([\s\S]*?)^```$/gm)].map(([, code = '']) => code);
    t.ok(examples.length > 5);
    const daemon = await daemonFor(t);
    const client = join(root, 'src/client/index.ts');
    const program = programOf(examples)
      .replaceAll("'@dqlited/client'", `'${client}'`)
      .replaceAll('10.0.0.1:9001,10.0.0.2:9001', daemon.address);
    const directory = await temporaryDirectory(t);
    const file = join(directory, 'examples.mts');
    writeFileSync(file, `${program}\ndatabase.close();\n`);

    await t.test('the types are correct', async (t) => {
      const compiler = join(root, 'node_modules/typescript/bin/tsc');
      const options = ['--noEmit', '--strict', '--target', 'es2023', '--module', 'nodenext'];
      const types = ['--allowImportingTsExtensions', '--skipLibCheck', '--types', 'node'];
      const places = ['--typeRoots', join(root, 'node_modules/@types')];
      const checked = spawnSync(
        ...outside(process.execPath, [compiler, ...options, ...types, ...places, file]),
        // Run outside the checkout, whose tsconfig.json lists other files.
        { cwd: directory },
      );
      t.equal(checked.status, 0, String(checked.stdout));
    });

    const loader = join(root, 'scripts/runner/typescript.mjs');
    const run = spawnSync(...outside(process.execPath, ['--import', loader, file]));
    t.equal(run.status, 0, String(run.stderr));
    t.match(
      String(run.stdout),
      /^buy tea\n[\s\S]*note 1 exists already[\s\S]*this note exists already/,
    );
  },
);

/**
 * Combines the examples into one program. The first example provides the setup, and each of the
 * others runs in its own scope.
 */
function programOf([first = '', ...others]: readonly string[]): string {
  const imports: string[] = [];
  const bodies = others.map((code) => {
    imports.push(...(code.match(/^import .*\n/gm) ?? []));
    return `{\n${code.replace(/^import .*\n/gm, '')}}\n`;
  });
  return [...imports, first, ...bodies].join('');
}
