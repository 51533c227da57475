/** How far one member has come with dropping everything from before a log entry. */
export interface CompactionProgress {
  /**
   * `working` means that the member is making progress, and `waiting` that `problem` holds it up. A
   * member that has `refused` will never finish.
   */
  readonly state: 'done' | 'working' | 'waiting' | 'refused';
  readonly problem?: string | undefined;
  /** Set if the member needs the leader to commit a transaction before it can go on. */
  readonly needsWrite?: boolean | undefined;
  /** Where a member that is `done` still has earlier data. */
  readonly remains?: Remains | undefined;
}

/** The history that compaction leaves alone. Each `untilMs` is an estimate of when it expires. */
export interface Remains {
  readonly feeds?:
    | { readonly count: number; readonly examples: readonly string[]; readonly untilMs: number }
    | undefined;
  readonly archive?: { readonly to: string; readonly untilMs: number } | undefined;
  /** The paths of the files and directories that were set aside. They never expire. */
  readonly setAside: readonly string[];
}

/** The leader's response to a `compact` request has one of these for each member. */
export interface MemberCompaction extends CompactionProgress {
  readonly id: string;
  readonly address: string;
}

/** The problem of a member that does not know the request. */
export const cannotCompact = 'it runs C dqlite, which cannot compact';
/** The problem of a member that has not applied the entry in question, and is not getting closer. */
export const isBehind = 'it has not caught up with the leader';
