// Plan: long, downloads

// Plants bugs at the commit point, in the server, in `dqlited run` and in the extension. Each names
// the test that must catch it.
import { execFile } from 'node:child_process';
import { cpSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { findSqliteExtension } from '../../src/runtime/native/sqlite-extension.ts';
import { root } from '../suites/docs/page.ts';
import { failuresIn, planted, runPlanted } from '../suites/sim/plant.ts';
import type { Plantable } from '../suites/sim/planted-bug.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { sampleOf } from '../support/settings.ts';

t.setTimeout(3600_000);

const { compiledPath, compileTests } = await import(join(root, 'scripts/runner/compile-tests.mjs'));

const transaction = 'src/run/server/page-transaction.ts';
const client = 'src/run/page-client.ts';
const extension = 'native-aio/vfs/src/database.rs';

const serverBugs = [
  {
    why: 'a commit is acknowledged before a quorum has it',
    file: transaction,
    patches: [
      { find: '      yield* conditions.untilCommitted();\n    } catch', replace: '    } catch' },
    ],
    caughtBy: 'a commit is neither acknowledged nor visible before a quorum has it',
  },
  {
    why: 'an abandoned connection keeps its lock',
    file: transaction,
    patches: [{ find: 'this.#fence(id.writer);', replace: '' }],
    caughtBy: 'a commit that was reported absent cannot arrive later',
  },
  {
    why: 'a commit in flight is reported absent',
    file: transaction,
    patches: [
      { find: 'id.writer);\n    yield* this.#untilHeadCommitted();', replace: 'id.writer);' },
    ],
    caughtBy: 'the outcome waits for a commit that is in flight',
  },
  {
    why: "a writer is credited with other writers' commits",
    file: 'src/run/server/state/commit-ledger.ts',
    patches: [{ find: 'endCounter = record.counter;', replace: '' }],
    caughtBy: 'the outcome of a commit is known after others have written',
  },
];

const lookup = '!(await this.#wasStored(snapshot.lock.ledger))';
const clientBugs = [
  {
    why: 'an unanswered commit is assumed to have failed',
    file: client,
    patches: [{ find: lookup, replace: 'true' }],
    caughtBy: 'a commit whose response is lost succeeds once',
  },
  {
    why: 'an unanswered commit is assumed to have succeeded',
    file: client,
    patches: [{ find: lookup, replace: 'false' }],
    caughtBy: 'a commit whose request is lost is sent again',
  },
  {
    why: 'the commit is left to phase two',
    file: extension,
    patches: [{ find: 'if is_commit || has_super_journal', replace: 'if false' }],
    caughtBy: 'a refused commit is an error with an attached file',
  },
  {
    why: 'every sync is taken for a commit',
    file: extension,
    patches: [{ find: 'if is_commit || has_super_journal', replace: 'if true' }],
    caughtBy: 'a rollback commits nothing',
  },
];

const execute = (cwd: string, command: string, ...args: string[]) =>
  promisify(execFile)(command, args, { cwd, maxBuffer: 1 << 28 });

/** Builds a copy of the program with the bug, and returns its path. */
async function programWith(t: Test, bug: Plantable): Promise<string> {
  const copy = await temporaryDirectory(t);
  const filter = (path: string) => basename(path) !== 'target';
  for (const name of ['src', 'native-aio', 'package.json', 'tsconfig.json'])
    cpSync(join(root, name), join(copy, name), { recursive: true, filter });
  for (const name of ['bin', 'scripts', 'package-lock.json'])
    cpSync(join(root, name), join(copy, name), { recursive: true });
  symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'));
  writeFileSync(join(copy, bug.file), planted(bug));
  await execute(copy, process.execPath, 'scripts/build.mjs');
  if (bug.file === extension) {
    const native = join(copy, 'native-aio');
    await execute(native, 'cargo', 'build', '--package=dqlited-vfs', '--target-dir=target');
    const built = join(native, 'target/debug/libdqlited_vfs.so');
    cpSync(built, join(native, basename(findSqliteExtension())));
  }
  // Without its sources, the program skips the setup.
  await execute(copy, 'rm', '-r', 'src');
  return join(copy, 'bin/dqlited');
}

t.test('the source still holds the text that each bug replaces', async (t) => {
  for (const bug of [...serverBugs, ...clientBugs]) t.doesNotThrow(() => planted(bug), bug.why);
});

for (const bug of sampleOf('PLANTED_BUGS', serverBugs, 1)) {
  t.test(bug.why, async (t) => {
    const { out } = await runPlanted(bug, 'test/run/server/page-access.test.ts');
    t.ok(failuresIn(out).includes(bug.caughtBy), bug.caughtBy);
  });
}

for (const bug of sampleOf('PLANTED_BUGS', clientBugs, 1)) {
  t.test(bug.why, async (t) => {
    const variable = `TEST_PROGRAM=${await programWith(t, bug)}`;
    await compileTests();
    const test = [process.execPath, compiledPath('test/run/commit-point.test.ts')];
    const { stdout } = await execute(root, 'env', variable, ...test).catch((failure) => failure);
    t.ok(failuresIn(stdout).includes(bug.caughtBy), bug.caughtBy);
    t.match(
      stdout,
      /^ *ok \d+ - a refused commit is an error after/m,
      'the program works otherwise',
    );
  });
}
