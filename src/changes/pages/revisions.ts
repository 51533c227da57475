import { randomUUID } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { AttachedMap } from '../../base/attached-map.ts';
import type { EntryName } from '../../protocol/log.ts';
import type { Commit, CommitSubscriber } from '../../replica/commit-stream.ts';
import type { Versions } from '../../replica/snapshot-marks.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { Database } from '../../vfs/versions/database.ts';

/** A log entry of one history. Every server of a cluster understands the revisions of the others. */
export interface Revision {
  /** See `historyOf`. */
  readonly history: string;
  readonly index: number;
  /** A hash of the entry's term. */
  readonly term: string;
}

/** The number that this process gave to the version of a database at a log index. */
interface Mark {
  readonly index: number;
  readonly version: number;
}

/** Thinning leaves at most two marks for each doubling of their age, which is fewer than this. */
const maxMarks = 128;

/** The number of past terms in which a revision is still recognized. */
const maxTerms = 1000;

/** Returns undefined if the text is malformed. */
export function parseRevision(text: string): Revision | undefined {
  const [, history, index, term] = /^([\da-f]{8})([\da-f]{16})([\da-f]{8})$/.exec(text) ?? [];
  return history && index && term ? { history, index: Number(`0x${index}`), term } : undefined;
}

/**
 * Translates between revisions and this process's version numbers, so that a client gets only the
 * pages that it lacks. Nothing here is stored, or kept for a client: an older version merely yields
 * more pages, and an unknown revision all of them.
 */
export class Revisions implements CommitSubscriber {
  readonly #machine: Pick<SqlStateMachine, 'newestEntry'>;
  readonly #countVoters: () => number;
  readonly #processId = randomUUID();
  readonly #marks = new AttachedMap<Database, Mark[]>();
  /** The versions in the last snapshot that was restored, which are older than all marks. */
  #restored = { index: 0, versions: new Map() as Versions };
  /** The last entry of each term that has ended. */
  #termEnds: EntryName[] = [];

  constructor(machine: Pick<SqlStateMachine, 'newestEntry'>, countVoters: () => number) {
    this.#machine = machine;
    this.#countVoters = countVoters;
  }

  /** Returns the revision of the last applied entry, as text. */
  newest(history: string): string {
    const { index, term } = this.#machine.newestEntry;
    return `${history}${index.toString(16).padStart(16, '0')}${this.#hashOfTerm(term)}`;
  }

  /** Returns a version that is no newer than the revision, or undefined if none is known. */
  versionAt(database: Database, { index, term }: Revision): number | undefined {
    const isOurs = [...this.#termEnds, this.#machine.newestEntry].some(
      (last) => last.index >= index && this.#hashOfTerm(last.term) === term,
    );
    if (!isOurs) return undefined;
    const marked = this.#marks.get(database)?.findLast((mark) => mark.index <= index)?.version;
    const restored = this.#restored;
    return marked ?? (restored.index <= index ? restored.versions.get(database) : undefined);
  }

  committed({ database, index, version }: Commit): void {
    const mark = { index, version: version.number };
    const marks = this.#marks.get(database);
    // A literal has no spare capacity, whereas the first `push` reserves 17 elements.
    if (marks === undefined) this.#marks.set(database, [mark]);
    else if (marks.push(mark) >= maxMarks) this.#marks.set(database, thinned(marks, index));
  }

  termEnded(last: EntryName): void {
    this.#termEnds = [...this.#termEnds.slice(1 - maxTerms), last];
  }

  replaced({ index }: EntryName, versions: Versions): void {
    for (const database of versions.keys()) this.#marks.get(database)?.splice(0);
    this.#restored = { index, versions };
  }

  /**
   * Servers that start from old copies of their disks reuse indexes, but in a term that they draw at
   * random. An only voter keeps its term, so its revisions are valid only until it restarts.
   */
  #hashOfTerm(term: number): string {
    const text = this.#countVoters() > 1 ? String(term) : `${term} ${this.#processId}`;
    return crc32(text).toString(16).padStart(8, '0');
  }
}

/** Drops marks, so that a client gets the changes of at most twice as many entries as it has missed. */
function thinned(marks: readonly Mark[], newest: number): Mark[] {
  let keptIndex = Number.NEGATIVE_INFINITY;
  return marks.filter(({ index }, at) => {
    const next = marks[at + 1]?.index ?? Number.POSITIVE_INFINITY;
    if (next - keptIndex <= newest - next) return false;
    keptIndex = index;
    return true;
  });
}
