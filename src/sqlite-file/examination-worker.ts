import { once } from 'node:events';
import { parentPort, workerData } from 'node:worker_threads';
import type { SqlFeatures } from '../admin/sql-features.ts';
import { Failure, isExpected, UsageError } from '../base/errors.ts';
import { labelOf } from '../base/missing-sql.ts';
import { keepCompiledCode } from '../runtime/process/compiled-code.ts';
import { ExaminedFile } from './examined-file.ts';
import type { ExaminationData, FromExamination } from './messages.ts';
import { describeMissing, flagsFor, type MissingFeature } from './missing-features.ts';
import type { OverlayFile } from './overlay-file.ts';
import { OverlaySqlite } from './overlay-sqlite.ts';

// The worker thread in which SQLite validates a file while the main thread uploads its pages.

const { force, isQuick, name, path } = workerData as ExaminationData;
const tell = (message: FromExamination): void => parentPort?.postMessage(message);

let answer: Promise<SqlFeatures | undefined> | undefined;

function serverFeatures(): Promise<SqlFeatures | undefined> {
  if (answer === undefined && parentPort !== null) {
    answer = once(parentPort, 'message').then(([features]) => features);
    tell({ type: 'ask' });
  }
  return Promise.resolve(answer);
}

async function missingOnServer(missing: MissingFeature[]): Promise<MissingFeature[]> {
  if (missing.length === 0) return missing;
  const features = await serverFeatures();
  return missing.filter(({ kind, name }) => !features?.all.includes(labelOf(kind, name)));
}

async function examine(): Promise<void> {
  const sqlite = await OverlaySqlite.load();
  let given: OverlayFile | undefined;
  try {
    const examined = new ExaminedFile(sqlite, path, name, true);
    await examined.requote();
    const { conversions, image, isDump } = examined;
    const missing = await missingOnServer(examined.missing);
    // A dump has already been used in a cluster without these features.
    if (!(force || isDump || missing.every(({ isVirtualTable }) => isVirtualTable))) {
      throw new Failure(
        `${name} needs ${describeMissing(missing)}, which dqlited lacks: start the servers with ${flagsFor(missing)}. \`dqlited import --force\` loads it anyway, and what needs this fails until you drop it, except in a program that provides it under \`dqlited run\``,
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
    tell({
      type: 'image',
      image: { overlay: file.state, pageCount, missing, conversions, foreignIndexes },
    });
    if (image !== undefined) examined.check(isQuick, replaced);
  } finally {
    sqlite.close(given);
  }
}

examine().then(
  () => {
    // The thread is terminated once it has reported.
    keepCompiledCode();
    tell({ type: 'sound' });
  },
  (error: unknown) => {
    if (!isExpected(error)) throw error;
    tell({ type: 'refused', message: error.message, isUsage: error instanceof UsageError });
  },
);
