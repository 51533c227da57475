import type { Plantable } from '../suites/sim/planted-bug.ts';

/**
 * A bug that is deliberately planted in the archive code, with the test and seed that find it.
 * `aims` in simulated-world.ts explains what each seed exercises.
 */
interface ArchiveBug extends Plantable {
  readonly test: 'continuity' | 'deaths' | 'simulation';
  readonly seed?: number;
  /** The death that finds it, so that deaths.test.ts need not try the others first. */
  readonly death?: string;
  /** The message of the check that must fail. */
  readonly fails: RegExp;
}

const storeMerged =
  '    await timeline.writeLog({ first: first.first, last: last.last, timeMs: last.timeMs }, bytes);\n';
const removeSmall =
  '      await Promise.all(some.map((piece) => timeline.removeLog(piece)));\n    }\n';

/** Bugs that the tests with the simulated bucket find. */
export const archiveBugs: Readonly<Record<string, ArchiveBug>> = {
  'small pieces are removed before the large one is stored': {
    file: 'src/archive/writer/piece-merger.ts',
    patches: [
      { find: storeMerged, replace: '' },
      { find: removeSmall, replace: removeSmall + storeMerged },
    ],
    why: 'a server that dies in between leaves a gap in the log',
    test: 'deaths',
    seed: 1,
    death: 'remove log',
    fails: /the archive is missing the writes/,
  },
  'a piece counts as stored before the bucket has it': {
    file: 'src/archive/writer/timeline-writer.ts',
    patches: [
      {
        find: '      await timeline.writeLog(piece, piece.bytes);\n',
        replace:
          '      this.#stored = piece.last;\n      this.#advance();\n      await timeline.writeLog(piece, piece.bytes);\n',
      },
    ],
    why: 'the servers call the archive newer than it is',
    test: 'deaths',
    seed: 1,
    fails: /is in the archive, but entry \d+ is not|is not one that the cluster had after/,
  },
  'the time of the newest entry is taken when the leader has answered': {
    file: 'src/archive/writer/timeline-writer.ts',
    patches: [
      {
        find: '      this.#addLeaderIndex({ index, beforeMs, before });\n',
        replace:
          '      this.#addLeaderIndex({ index, beforeMs: wallClockMs(), before: clock.now() });\n',
      },
    ],
    why: 'what was written while the answer was on its way counts as archived',
    test: 'simulation',
    seed: 6,
    fails: /is in the archive, but entry \d+ is not/,
  },
  'the log is removed up to the newest snapshot': {
    file: 'src/archive/writer/expiry.ts',
    patches: [
      {
        find: 'if (piece.last > oldest.index) break;',
        replace: 'if (piece.last > (snapshots.at(-1)?.index ?? 0)) break;',
      },
    ],
    why: 'moments that should be kept are lost',
    test: 'simulation',
    seed: 1,
    fails: /the archive begins later/,
  },
  'a server continues a timeline whose end it has not compared': {
    file: 'src/archive/writer/continuity.ts',
    patches: [
      { find: "    if (!areEqual(own, theirs)) return 'diverged';\n", replace: '' },
      { find: "return 'behind';", replace: "return 'continues';" },
    ],
    why: 'after directories came back from a copy, a restore mixes two histories',
    test: 'continuity',
    fails: /another history/,
  },
  'jumps of the clock are not stored': {
    file: 'src/archive/writer/timeline-writer.ts',
    patches: [
      {
        find: '      for (const jump of piece.jumps) await timeline.writeJump(jump);\n',
        replace: '',
      },
    ],
    why: 'a restore ends at the first time from the future',
    test: 'simulation',
    seed: 16,
    fails: /was restored up to entry/,
  },
};
