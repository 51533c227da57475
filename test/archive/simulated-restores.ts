import { Archive } from '../../src/archive/format/archive.ts';
import { holderOf } from '../../src/archive/format/holder.ts';
import { textOf } from '../../src/archive/format/names.ts';
import { restore } from '../../src/archive/restore/restore.ts';
import { Failure } from '../../src/base/errors.ts';
import { seededRandom } from '../../src/base/random.ts';
import { hurriedClock } from '../support/hurried-clock.ts';
import { reader, SimulatedBucket } from './simulated-bucket.ts';
import { pagesAfter, SimulatedDatabases } from './simulated-cluster.ts';

/** Statistics on what the seeds exercised. */
export interface Findings {
  restored: number;
  /**
   * The number of restores that the archive rejected because it had lost that part of the log or a
   * clock had jumped.
   */
  lost: number;
  /** The number of restores that failed because the test had corrupted an object. */
  damageRefused: number;
  timelines: number;
}

/**
 * Restores from a copy of a simulated bucket. Every successful restore must yield a state that the
 * cluster really had at the requested time.
 */
export class RestoreCheck {
  #bucket = new SimulatedBucket(hurriedClock, seededRandom(1), true);
  #archive = new Archive(this.#bucket.seenBy(reader), 'cluster', undefined);
  /**
   * Every version of the log that the cluster has had, oldest first. A new one begins when the
   * cluster is restored from a backup, and the last one is current.
   */
  #histories;
  #nowMs;
  #random;
  #findings;

  constructor(objects, log, random, findings) {
    for (const [name, bytes] of objects) this.#bucket.objects.set(name, bytes);
    const { abandoned, entries, wallMs, writes } = log;
    this.#histories = [...abandoned, { entries, writes, untilMs: Number.POSITIVE_INFINITY }];
    this.#nowMs = wallMs;
    // Use a separate random number generator, because the simulation keeps running and must stay
    // deterministic.
    this.#random = seededRandom(random.int(1, 1_000_000));
    this.#findings = findings;
  }

  /**
   * Restores the database to three points: the latest state, the time up to which the archive
   * itself records that it is complete, and a random earlier time. Then corrupts an object and
   * restores again. `claimedMs` is the latest time up to which any running server reports the
   * archive as complete.
   */
  async run({ claimedMs, isChaotic, mayLoseEarlier, mayLoseNewest, oldestMs }) {
    const completeMs = (await holderOf(this.#archive))?.completeMs;
    if (completeMs === undefined) return;
    const writtenMs = Math.min(completeMs, this.#nowMs);
    const earlierMs = this.#random.int(0, Math.max(0, writtenMs - oldestMs)) + oldestMs;
    const mayRefuse = (mayBeLost) => (error, momentMs) =>
      mayBeLost && (isChaotic || isLost(error, momentMs));
    await this.#checkMoment(writtenMs, mayRefuse(mayLoseNewest));
    if (earlierMs > oldestMs) await this.#checkMoment(earlierMs, mayRefuse(mayLoseEarlier));
    const newest = await this.#restore(undefined).catch((error) => {
      if (!(isChaotic && mayLoseNewest && error instanceof Failure)) throw error;
    });
    if (newest === undefined) return;
    const provenMs = Math.max(claimedMs, isChaotic ? 0 : completeMs);
    this.#expectAllBefore(newest, provenMs);

    const damage = this.#damage();
    try {
      // The restore must include every write up to the recovery point in the archive's lease (the
      // `writer` object). Later writes may be lost without notice, and nothing is guaranteed if the
      // lease itself is damaged.
      const isVouched = !damage.endsWith('/writer') && !isChaotic;
      this.#expectAllBefore(await this.#restore(undefined), isVouched ? completeMs : 0);
      if (earlierMs > oldestMs) await this.#checkMoment(earlierMs, () => true);
    } catch (error) {
      if (!(error instanceof Failure)) throw new Error(`${damage}: ${error.message}`);
      this.#findings.damageRefused++;
    }
  }

  /**
   * Truncates an object, flips one of its bits, or deletes it. Returns a description of the damage.
   */
  #damage() {
    const { objects } = this.#bucket;
    const { int } = this.#random;
    const names = [...objects.keys()].filter((name) => objects.get(name).length > 0);
    // Pick the kind of object first, because most objects are old log entries that few restores
    // read.
    const kind = ['/log/', '/parts/', '/snapshots/', '/digests/', '/writer'][int(0, 4)];
    const pick = (list) => list[int(Math.max(0, list.length - 3), list.length - 1)];
    const ofKind = names.filter((name) => name.includes(kind));
    const name = pick(ofKind) ?? pick(names);
    const bytes = Buffer.from(objects.get(name));
    const how = ['cut', 'flipped', 'removed'][int(0, 2)];
    const at = int(0, bytes.length - 1);
    bytes[at] ^= 1 << int(0, 7);
    if (how === 'removed') objects.delete(name);
    else objects.set(name, how === 'cut' ? bytes.subarray(0, at) : bytes);
    return `${how} ${name}`;
  }

  async #checkMoment(momentMs, mayRefuse) {
    let found: { index: number; pages: Buffer[] };
    try {
      found = await this.#restore(momentMs);
    } catch (error) {
      if (!(error instanceof Failure && mayRefuse(error, momentMs))) throw error;
      this.#findings.lost++;
      return;
    }
    this.#findings.restored++;
    const history = this.#histories.find(({ untilMs }) => momentMs <= untilMs);
    // If the data directories were rolled back before any of the discarded entries was archived,
    // nothing shows that those entries ever existed, and the restore ends just before them.
    const writes = history.writes.filter(
      ({ index }) => found.index !== history.tracelessAfter || index <= found.index,
    );
    const wrong = writes.find(({ acknowledgedMs, beganMs, index }) =>
      index <= found.index ? beganMs >= momentMs : acknowledgedMs < momentMs,
    );
    if (wrong === undefined && isStateOf(history, found)) return;
    const why = JSON.stringify(wrong ?? 'another history');
    throw new Error(`${textOf(momentMs)} was restored up to entry ${found.index}: ${why}`);
  }

  #expectAllBefore(found, timeMs) {
    const isRight = (history) =>
      isStateOf(history, found) &&
      timeMs <= history.untilMs &&
      !history.writes.some(
        ({ acknowledgedMs, index }) => acknowledgedMs < timeMs && index > found.index,
      );
    if (this.#histories.some(isRight)) return;
    throw new Error(
      `the newest state, up to entry ${found.index}, is not one that the cluster had after ${textOf(timeMs)}`,
    );
  }

  async #restore(beforeMs) {
    const databases = new SimulatedDatabases();
    const wish = { beforeMs, nowMs: this.#nowMs };
    const { index } = await restore(this.#archive, wish, databases, hurriedClock);
    return { index, pages: databases.pages };
  }
}

function isStateOf({ entries }, { index, pages }) {
  if (index > entries.length) return false;
  return pagesAfter(entries, index).every((page, at) => page.equals(pages[at]));
}

/**
 * Returns true if a restore error says that the archive does not cover `momentMs`, because that
 * time is before its start, after its end or inside a gap.
 */
function isLost({ message }, momentMs) {
  if (/^the archive (begins later|ends at)/.test(message)) return true;
  const [, from = '', until] =
    /is missing the writes (?:between|after) (\S+?)(?: and (\S+))?: /.exec(message) ?? [];
  return momentMs >= Date.parse(from) && (until === undefined || momentMs <= Date.parse(until));
}
