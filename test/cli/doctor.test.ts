// Plan: long

import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import t, { type Test } from 'tap';
import { createProgram } from '../../src/cli/program.ts';
import { readWhole } from '../../src/storage/disk/disk.ts';
import { makeDirectory, type Outcome, directory as where } from '../storage/damage.ts';
import { rows } from '../storage/damage-rows.ts';
import type { MemoryDisk } from '../storage/memory-disk.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { isNightly, testSeed } from '../support/settings.ts';

// Check that `doctor` predicts the outcome of a server start for the kinds of damage in `rows`.
// test/storage/recovery.test.ts uses the same table to check the actual outcome.
const sample = rows.filter((_, at) => isNightly || at % 3 === testSeed % 3);
for (const { damage, make, outcome } of sample) {
  t.test(`doctor predicts what a start does: ${damage}`, async (t) => {
    const disk = await makeDirectory();
    const expected = typeof outcome === 'function' ? await outcome(disk) : outcome;
    await make(disk);
    const copy = await copied(t, disk);
    const before = await contents(copy);

    const text = await doctor([copy]);
    const json = await doctor([copy, '--json']);

    t.same(await contents(copy), before, 'the directory is unchanged');
    t.equal(text.failure, json.failure);
    check(t, copy, expected, text, JSON.parse(json.out));
  });
}

interface Finding {
  readonly severity: 'warning' | 'error';
  readonly path: string;
  readonly offset?: number;
  readonly what: string;
  readonly nextStep: string;
}

interface Report {
  readonly startable: boolean;
  readonly lastIndex: number;
  readonly findings: readonly Finding[];
}

function check(t: Test, copy: string, expected: Outcome, text: Output, report: Report): void {
  const { loaded, refused, aside = [] } = expected;
  for (const { severity, path, offset, what, nextStep } of report.findings) {
    const place = offset === undefined ? path : `${path} at byte ${offset}`;
    t.ok(text.out.includes(`${severity}: ${place}: ${what}\n  ${nextStep}\n`), place);
  }
  const errors = report.findings.filter(({ severity }) => severity === 'error');
  if (refused !== undefined) {
    const { path, ...rest } = refused;
    const [first] = errors;
    t.match(first, { ...rest, path: path.replace(where, copy) }, 'the same error as at a start');
    t.match(text.failure, /a server would refuse to start with/);
    return;
  }
  t.same(errors, []);
  t.equal(text.failure, undefined);
  t.equal(report.lastIndex, loaded?.[2]);
  // `aside` lists the files that a starting server would move out of the way. `doctor` must warn
  // about each, although a snapshot and its metadata file share one warning.
  for (const name of aside) {
    const start = join(copy, name.replace('.meta', ''));
    t.ok(
      report.findings.some(({ path }) => path.startsWith(start)),
      `there is a finding for ${name}`,
    );
  }
}

interface Output {
  readonly out: string;
  /** The error message, or undefined if the command succeeded. */
  readonly failure: string | undefined;
}

async function doctor(args: readonly string[]): Promise<Output> {
  const out = new PassThrough();
  const parts: Buffer[] = [];
  out.on('data', (chunk) => parts.push(chunk));
  const terminal = { in: new PassThrough(), out, err: new PassThrough(), environment: {} };
  const program = await createProgram(terminal, '0', 'doctor');
  const run = program.parseAsync(['doctor', ...args], { from: 'user' });
  const failure = await run.then(
    () => undefined,
    (error: Error) => error.message,
  );
  return { out: Buffer.concat(parts).toString(), failure };
}

async function copied(t: Test, disk: MemoryDisk): Promise<string> {
  const copy = join(await temporaryDirectory(t), 'data');
  await mkdir(copy);
  for (const name of await disk.list(where)) {
    await writeFile(join(copy, name), await readWhole(disk, `${where}/${name}`));
  }
  return copy;
}

async function contents(directory: string): Promise<string[]> {
  const names = (await readdir(directory)).sort();
  const digest = async (name: string) =>
    createHash('sha1')
      .update(await readFile(join(directory, name)))
      .digest('hex');
  return Promise.all(names.map(async (name) => `${name} ${await digest(name)}`));
}
