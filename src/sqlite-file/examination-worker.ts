import { parentPort, workerData } from 'node:worker_threads';
import { Failure, isExpected, UsageError } from '../base/errors.ts';
import { ExaminedFile } from './examined-file.ts';
import type { ExaminationData, FromExamination } from './messages.ts';
import { describeMissing } from './missing-features.ts';
import type { OverlayFile } from './overlay-file.ts';
import { OverlaySqlite } from './overlay-sqlite.ts';

// The worker thread in which SQLite validates a file while the main thread uploads its pages.

const { force, isQuick, name, path } = workerData as ExaminationData;
const tell = (message: FromExamination): void => parentPort?.postMessage(message);

async function examine(): Promise<void> {
  const sqlite = await OverlaySqlite.load();
  let given: OverlayFile | undefined;
  try {
    const examined = new ExaminedFile(sqlite, path, name, true);
    const { conversions, image, isDump, missing } = examined;
    // A dump has already been used in a cluster without these features.
    if (!(force || isDump || missing.every(({ isVirtualTable }) => isVirtualTable))) {
      throw new Failure(
        `${name} needs ${describeMissing(missing)}, which dqlited lacks: \`dqlited import --force\` loads it anyway, and what needs this fails until you drop it, except in a program that provides it under \`dqlited run\``,
      );
    }
    // If the file has to be rebuilt with a different page size (`image` is undefined), run the
    // integrity check first, because a rebuild could mask corruption.
    if (image === undefined) examined.check(isQuick);
    const { file, pageCount } = image ?? examined.rebuild();
    given = file;
    tell({ type: 'image', image: { overlay: file.state, pageCount, missing, conversions } });
    if (image !== undefined) examined.check(isQuick);
  } finally {
    sqlite.close(given);
  }
}

examine().then(
  () => tell({ type: 'sound' }),
  (error: unknown) => {
    if (!isExpected(error)) throw error;
    tell({ type: 'refused', message: error.message, isUsage: error instanceof UsageError });
  },
);
