import { once } from 'node:events';
import { type MessagePort, parentPort } from 'node:worker_threads';
import type { SqlFeatures } from '../admin/sql-features.ts';
import { Failure, isExpected, UsageError } from '../base/errors.ts';
import { labelOf } from '../base/missing-sql.ts';
import { keepCompiledCode } from '../runtime/process/compiled-code.ts';
import { ExaminedFile } from './examined-file.ts';
import type { ExaminationData, FromExamination } from './messages.ts';
import { describeMissing, flagsFor, type MissingFeature } from './missing-features.ts';
import type { OverlayFile } from './overlay-file.ts';
import { OverlaySqlite } from './overlay-sqlite.ts';
import type { Violation } from './violation.ts';

// The worker thread in which SQLite validates files, one at a time, while the main thread uploads
// their pages.

const port = parentPort as MessagePort;
const tell = (message: FromExamination): void => port.postMessage(message);

let answer: Promise<SqlFeatures | undefined> | undefined;

function serverFeatures(): Promise<SqlFeatures | undefined> {
  if (answer === undefined) {
    answer = once(port, 'message').then(([features]) => features);
    tell({ type: 'ask' });
  }
  return Promise.resolve(answer);
}

async function missingOnServer(missing: MissingFeature[]): Promise<MissingFeature[]> {
  if (missing.length === 0) return missing;
  const features = await serverFeatures();
  return missing.filter(({ kind, name }) => !features?.all.includes(labelOf(kind, name)));
}

/** Returns the warnings about the file's rows. */
async function examine(
  sqlite: OverlaySqlite,
  { force, isQuick, name, path }: ExaminationData,
): Promise<readonly Violation[]> {
  answer = undefined;
  let given: OverlayFile | undefined;
  try {
    const examined = new ExaminedFile(sqlite, path, name, true);
    await examined.requote();
    const { conversions: notes, image, isDump } = examined;
    const missing = await missingOnServer(examined.missing);
    // A dump has already been used in a cluster without these features.
    if (!(force || isDump || missing.every(({ isVirtualTable }) => isVirtualTable))) {
      throw new Failure(
        `${name} needs ${describeMissing(missing)}, which dqlited lacks: start the servers with ${flagsFor(missing)}. \`dqlited import --force\` loads it anyway, and what needs this fails until you drop it, except in a program that provides it under \`dqlited run\``,
      );
    }
    if (missing.length > 0) {
      notes.push(
        `the database needs ${describeMissing(missing)}, which dqlited lacks: statements that use this fail until you drop it or start the servers with ${flagsFor(missing)}, except in a program that provides it under \`dqlited run\``,
      );
    }
    const { indexes } = examined;
    const { all = [], replaced = [] } =
      (indexes.length > 0 ? await serverFeatures() : undefined) ?? {};
    const labels = (features: MissingFeature[]) =>
      features.map((one) => labelOf(one.kind, one.name));
    // The program that wrote the file may have had its own `regexp` or `sha256`.
    const added = labels(examined.added).filter((one) => all.includes(one));
    const [foreign, absent] = [
      [...replaced, ...added, ...labels(examined.missing)],
      labels(missing),
    ];
    const foreignIndexes = indexes.filter(
      ({ needs }) =>
        needs.some((one) => foreign.includes(one)) && !needs.some((one) => absent.includes(one)),
    );
    // If the file has to be rebuilt with a different page size (`image` is undefined), run the
    // integrity check first, because a rebuild could mask corruption.
    if (image === undefined) examined.check(isQuick, replaced);
    const { file, pageCount } = image ?? examined.rebuild();
    given = file;
    tell({ type: 'image', image: { overlay: file.state, pageCount, notes, foreignIndexes } });
    if (image !== undefined) examined.check(isQuick, replaced);
    return examined.violations;
  } finally {
    sqlite.close(given);
  }
}

async function serve(): Promise<never> {
  const loading = OverlaySqlite.load();
  for (;;) {
    const [[data], sqlite] = await Promise.all([once(port, 'message'), loading]);
    try {
      const violations = await examine(sqlite, data);
      // The thread may be terminated once it has reported.
      keepCompiledCode();
      tell({ type: 'sound', violations });
    } catch (error) {
      if (!isExpected(error)) throw error;
      tell({ type: 'refused', message: error.message, isUsage: error instanceof UsageError });
    }
  }
}

void serve();
