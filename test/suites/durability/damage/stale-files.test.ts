// Plan: long

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { entriesAfter, findRemains } from '../../../../src/admin/offline/assembly/assembly.ts';
import { type Random, seededRandom } from '../../../../src/base/random.ts';
import { addTime, encodeFrames } from '../../../../src/protocol/commands.ts';
import { headOf } from '../../../../src/protocol/snapshot-content.ts';
import { writeCluster, writeIdentity } from '../../../../src/storage/directory/app-files.ts';
import { writeCommitNote } from '../../../../src/storage/directory/commit-note.ts';
import { logNoteNames } from '../../../../src/storage/directory/log-notes.ts';
import { closedSegments } from '../../../../src/storage/log/segment-names.ts';
import { inspectDirectory } from '../../../../src/storage/recovery/inspect.ts';
import { serversIn, short } from '../../../storage/recovery-files.ts';
import { append, entry, metaAt, persist, storeOn, vote } from '../../../storage/store-support.ts';
import { numberSetting, testSeed } from '../../../support/settings.ts';
import { scratchDirectory } from './history.ts';
import { interceptFileSystem, LocalDisk } from './local-disk.ts';
import { type Image, imageOf, writeImage } from './prepared.ts';

/*
 * Takes a store through restarts, compactions, truncations and a leader's snapshots. After each step,
 * the files of an earlier step come back, and must add nothing to the log. Conversely, notes that a
 * power failure has set back must not make a current segment look stale.
 */

const firstSeed = testSeed;
const seeds = numberSetting('STALE_FILES_SEEDS', { short: 4, full: 4, nightly: 200 });
const stepsPerSeed = 25;
const root = scratchDirectory();
interceptFileSystem();

/** A store, and a model of its log. */
class Life {
  readonly entries = [];
  readonly #disk = new LocalDisk();
  readonly #directory = join(root, 'original');
  readonly #random: Random;
  readonly #isAlone: boolean;
  #store;
  #term = 0;
  #committed = 0;
  #timeMs = 1e12;

  constructor(random: Random, isAlone: boolean) {
    this.#random = random;
    this.#isAlone = isAlone;
  }

  /** Returns the name of the step, and the directory after it. */
  async step(): Promise<[string, Image]> {
    const own = ['append', 'append', 'append', 'compact', 'compact', 'stop', 'crash'];
    const steps = this.#isAlone ? own : [...own, 'truncate', 'truncate', 'install'];
    const name = this.#store ? steps[this.#random.int(0, steps.length - 1)] : 'start';
    await this[name]();
    await new Promise(setImmediate);
    return [name, imageOf(this.#directory)];
  }

  async start(): Promise<void> {
    if (this.#term === 0) {
      replace(this.#directory, new Map());
      const servers = serversIn('voter', this.#isAlone ? 'spare' : 'voter');
      await writeIdentity(this.#directory, servers[0]);
      await writeCluster(this.#directory, servers);
    }
    const trailingEntries = this.#random.int(0, 1) * 4;
    const options = {
      trailingEntries,
      segmentBytes: 16 * 1024,
      spareSegments: 1,
      keepsAppendNote: true,
    };
    this.#store = storeOn(this.#disk, this.#directory, options);
    await this.#store.load();
    if (this.#isAlone || this.#term === 0) await this.#beginTerm();
  }

  async append(): Promise<void> {
    const added = Array.from({ length: this.#random.int(1, 3) }, () => this.#addCommand());
    await this.#store.persist(append(...added));
    await this.#commit();
  }

  async compact(): Promise<void> {
    if (this.#committed > 0) await this.#store.writeSnapshot(this.#snapshot());
  }

  async stop(): Promise<void> {
    await this.#store.close();
    await this.crash();
  }

  async crash(): Promise<void> {
    this.#store = undefined;
    this.#disk.closeAll();
  }

  async truncate(): Promise<void> {
    this.entries.length = this.#random.int(this.#committed, this.entries.length);
    await this.#beginTerm({ truncateFrom: this.entries.length + 1 });
  }

  async install(): Promise<void> {
    await this.#store.persist(vote(++this.#term));
    this.entries.length = this.#committed;
    for (let left = this.#random.int(1, 9); left > 0; left--) this.#addCommand();
    this.#committed = this.entries.length;
    await this.#store.persist(persist({ snapshot: this.#snapshot() }));
    await this.#commit();
  }

  async #beginTerm(write = {}): Promise<void> {
    await this.#store.persist(vote(++this.#term));
    const barrier = entry(this.entries.length + 1, this.#term, Buffer.alloc(8));
    this.entries.push({ ...barrier, type: 'barrier' });
    await this.#store.persist({ ...append(this.entries.at(-1)), ...write });
    await this.#commit();
  }

  #addCommand() {
    const data = encodeFrames('d', [{ number: 2, content: Buffer.alloc(4096) }]);
    addTime(data, ++this.#timeMs);
    this.entries.push(entry(this.entries.length + 1, this.#term, data));
    return this.entries.at(-1);
  }

  async #commit(): Promise<void> {
    const lags = !this.#isAlone && this.#committed > 0 && this.#random.int(0, 1) === 0;
    if (!lags) this.#committed = this.entries.length;
    await writeCommitNote(this.#directory, this.entries[this.#committed - 1]);
  }

  #snapshot() {
    const { index, term } = this.entries[this.#committed - 1];
    async function* chunks() {
      yield headOf(0);
    }
    return { meta: metaAt(index, term), data: { sizeBytes: 16, chunks, release() {} } };
  }
}

const failures: string[] = [];
let checks = 0;
for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
  const random = seededRandom(seed);
  const isAlone = seed % 2 === 0;
  const life = new Life(random, isAlone);
  const steps: string[] = [];
  const images: Image[] = [];
  while (steps.length < stepsPerSeed) {
    const [step, now] = await life.step();
    const earlier = random.int(0, images.length);
    const oldNotes = [...(images.at(-1) ?? [])].filter(([name]) => logNoteNames.includes(name));
    steps.push(step);
    images.push(now);
    const withoutNotes = [...now].filter(([name]) => !logNoteNames.includes(name));
    const retainedFrom = closedSegments([...now.keys()].sort())[0]?.first ?? 0;
    const variants = {
      [`the files of step ${earlier} come back`]: [[...images[earlier], ...now], true],
      ...(step === 'append' && { 'the notes lag': [[...withoutNotes, ...oldNotes], false] }),
    };
    for (const [what, [files, isCopy]] of Object.entries(variants)) {
      checks++;
      const fault = await faultOf(
        new Map(files),
        { isAlone, isCopy },
        life.entries,
        retainedFrom,
      ).catch(String);
      if (fault) failures.push(`seed ${seed}, ${steps.join(' ')}, ${what}: ${fault}`);
    }
  }
  await life.crash();
}

// Imported last, so that tap's timeout does not limit the size of the run.
const { default: t } = await import('tap');
t.same(failures.slice(0, 10), [], `${failures.length} of ${checks} directories have a wrong log`);

/**
 * Compares the log that the doctor, a salvage and two starts find with the model. Entries before
 * `retainedFrom` are never applied, and no file remains that could contradict them.
 */
async function faultOf(
  image: Image,
  { isAlone, isCopy },
  entries,
  retainedFrom,
): Promise<string | undefined> {
  const [disk, directory] = [new LocalDisk(), join(root, 'copy')];
  replace(directory, image, isCopy);
  const endOf = (found, base = 0) =>
    found.every(
      ({ data, index, term }) =>
        entries[index - 1]?.term === term && entries[index - 1].data.equals(data),
    )
      ? (found.at(-1)?.index ?? base)
      : 'a stale entry';
  try {
    const { lastIndex, missingEnd, startable } = await inspectDirectory(disk, directory);
    const { bases, log, reached } = await findRemains(disk, directory);
    const base = bases.at(-1)?.index ?? 0;
    const salvaged = [];
    for await (const one of entriesAfter(log, base)) salvaged.push(one);
    const ends = [missingEnd ?? (startable && lastIndex), reached, endOf(salvaged, base)];
    for (let starts = 0; starts < 2; starts++) {
      const store = storeOn(disk, directory, { hasOtherVoters: !isAlone });
      const loaded = await store.load();
      await store.close();
      ends.push(
        endOf(
          loaded.entries.filter(({ index }) => index >= retainedFrom),
          loaded.snapshot?.index,
        ),
      );
    }
    if (ends.every((end) => end === entries.length)) return undefined;
    return `${ends} instead of ${entries.length} in ${[...image.keys()].filter((name) => name.includes('-')).map(short)} ${String(image.get('positions')).split('\n')[0]}`;
  } finally {
    disk.closeAll();
  }
}

function replace(directory: string, image: Image, isCopy = false): void {
  rmSync(directory, { recursive: true, force: true });
  writeImage(image, directory);
  if (isCopy && image.has('positions'))
    writeFileSync(join(directory, 'positions'), image.get('positions'));
}
