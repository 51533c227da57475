import { shellWord } from '../base/shell-word.ts';
import type { ContendedDatabase, MemberReport } from '../protocol/report.ts';

/** Something that limits the cluster's speed. Unlike a `Condition`, it is no threat to its health. */
export type Bottleneck = {
  readonly name: 'write_lock' | 'slow_disk';
  /** The member on which it was measured. */
  readonly address: string;
  readonly database?: string;
  readonly cause: string;
  /** What the operator can do. The `remedies`, if there are any, complete this sentence. */
  readonly next: string;
  readonly remedies: readonly Remedy[];
};

/** A command that relieves a bottleneck. */
export type Remedy = {
  /** For a POSIX shell, without the options that select the cluster. See `commandOf`. */
  readonly command: string;
  readonly effect: string;
  readonly cost: string;
};

/** No healthy disk needs this long, even on a busy machine. The alert DqlitedSlowDisk agrees. */
const slowAppendMs = 250;

const settingRemedies = [
  {
    setting: 'transactions',
    value: 'concurrent',
    effect: 'BEGIN and BEGIN IMMEDIATE no longer take the lock',
    cost: 'a transaction fails with "database is locked" if another has changed what it read, and the application must retry it',
  },
  {
    setting: 'ids',
    value: 'reserved',
    effect: 'an INSERT no longer takes the lock to choose its id',
    cost: 'ids may have gaps and commit out of order, so polling with "WHERE id > ?" can miss rows',
  },
] as const;

/** Returns the bottlenecks that a member's report reveals. */
export function bottlenecksOf(address: string, report: MemberReport | undefined): Bottleneck[] {
  const { appendMs = 0, contended = [] } = report ?? {};
  return [
    ...(appendMs < slowAppendMs ? [] : [slowDisk(address, appendMs)]),
    ...contended.map((database) => writeLock(address, database)),
  ];
}

/** Returns a remedy's command line, with the options that select the cluster. */
export function commandOf({ command }: Remedy, options: readonly string[]): string {
  const words = options.map((word) => ` ${shellWord(word)}`).join('');
  const endOfOptions = /^dqlited [a-z ]+?(?= -- )/.exec(command)?.[0].length ?? command.length;
  return command.slice(0, endOfOptions) + words + command.slice(endOfOptions);
}

function slowDisk(address: string, appendMs: number): Bottleneck {
  const time = appendMs < 1000 ? `${Math.round(appendMs)} ms` : `${(appendMs / 1000).toFixed(1)} s`;
  return {
    name: 'slow_disk',
    address,
    cause: `the disk is slow: it takes ${time} to flush a write, and every commit waits for a majority of the voters' disks`,
    next: `check whether another program is using the disk of ${address} or its provider is throttling it, or move the data directory to a faster disk`,
    remedies: [],
  };
}

function writeLock(address: string, { database, settings, share }: ContendedDatabase): Bottleneck {
  const name = `${database.startsWith('-') ? '-- ' : ''}${shellWord(database)}`;
  const remedies = settingRemedies
    .filter(({ setting }) => settings.includes(setting))
    .map(({ cost, effect, setting, value }) => ({
      command: `dqlited database set ${name} ${setting} ${value}`,
      effect,
      cost,
    }));
  return {
    name: 'write_lock',
    address,
    database,
    cause: `writers spend ${Math.floor(100 * share)} % of their time waiting for the write lock while its holder waits for its client`,
    next:
      remedies.length > 0
        ? 'let their transactions run side by side'
        : `shorten the transactions that \`dqlited sessions\` shows on ${address}: no setting helps with BEGIN EXCLUSIVE, long statements or \`dqlited run\``,
    remedies,
  };
}
