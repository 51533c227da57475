// Plan: long

/** Databases go on from where release 0.9.0 left them, although it read their folders differently. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { builtRelease } from '../../support/built-release.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import {
  atlasSumOf,
  type Files,
  prismaLock,
  writeFolder,
} from '../../support/migration-folders.ts';
import { outside } from '../../support/outside.ts';

t.setTimeout(300_000);

const older = builtRelease('17ef3eba');
const base = await temporaryDirectory(t);
const { address } = await daemonFor(t);

const inFolders = (file: string, ...names: string[]) => names.map((name) => `${name}/${file}`);
const logging = (names: string[]): Files =>
  Object.fromEntries(
    names.map((name) => [
      name,
      `CREATE TABLE IF NOT EXISTS log (file); INSERT INTO log VALUES ('${name}')`,
    ]),
  );

/** The files are in the order in which they must have run in the end. */
const folders: Record<string, { marks: Files; before: string[]; after: string[] }> = {
  prisma: {
    marks: prismaLock,
    before: [...inFolders('migration.sql', '0_a', '20250215_c', '20250110093000_b'), 'reset.sql'],
    after: inFolders('migration.sql', '20250301000000_d', '20250302_e'),
  },
  counted: {
    marks: { '1_a/snapshot.json': '{}' },
    before: inFolders('migration.sql', '1_a', '8_b'),
    after: inFolders('migration.sql', '9_c', '10_d'),
  },
  diesel: {
    marks: {},
    before: inFolders('up.sql', '2024-01-01-120000_b', '20230101000000_a'),
    after: inFolders('up.sql', '2024-02-01-120000_c'),
  },
  atlas: {
    marks: atlasSumOf('2_a.sql', '10_b.sql', '11_c.sql'),
    before: ['2_a.sql', '10_b.sql', 'schema.sql'],
    after: ['11_c.sql'],
  },
  plain: { marks: {}, before: ['1_a.sql', 'seed.sql'], after: ['2_b.sql'] },
};

for (const [name, { after, before, marks }] of Object.entries(folders)) {
  t.test(`${name}: each file runs once`, async (t) => {
    const folder = writeFolder(join(base, name), { ...logging(before), ...marks });
    const args = ['migrate', name, folder, '-s', address];
    await promisify(execFile)(...outside(older, args));
    t.match(await dqlited(args), { code: 0 });
    writeFolder(folder, logging(after));
    t.match(await dqlited(args), { code: 0 });
    const { out } = await dqlited([
      'sql',
      name,
      'SELECT * FROM log',
      '--format',
      'csv',
      '-s',
      address,
    ]);
    t.strictSame(out.trim().split(/\r?\n/), ['file', ...before, ...after]);
  });
}
