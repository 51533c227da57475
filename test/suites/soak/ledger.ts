/** What a client knows about a write, each of which inserts one row with a unique `ref`. */
export interface Write {
  readonly startedAtMs: number;
  acknowledgedAtMs?: number;
  /** The client was told that the write had no effect. */
  isRefused?: boolean;
}

/** The number of refs that a problem names. */
const shownRefs = 5;

/** The record of all writes, against which databases, restores and the feed are checked. */
export class Ledger {
  readonly #databases = new Map<string, Map<string, Write>>();
  #count = 0;
  acknowledgedCount = 0;

  get databases(): string[] {
    return [...this.#databases.keys()];
  }

  /** Records a write that is about to be sent, or one that another process has announced. */
  begin(database: string, ref = `write-${++this.#count}`, startedAtMs = Date.now()) {
    const writes = this.#databases.get(database) ?? new Map<string, Write>();
    const write: Write = { startedAtMs };
    this.#databases.set(database, writes.set(ref, write));
    const acknowledge = (): void => {
      write.acknowledgedAtMs = Date.now();
      this.acknowledgedCount += 1;
    };
    return { ref, write, acknowledge };
  }

  forget(database: string): void {
    this.#databases.delete(database);
  }

  /**
   * Returns what is wrong with the refs that a database holds at a time. It must have each write
   * that was acknowledged earlier exactly once, and none that was refused or began later.
   */
  problemsOf(database: string, refs: readonly string[], atMs = Number.POSITIVE_INFINITY): string[] {
    const writes = this.#databases.get(database) ?? new Map<string, Write>();
    const present = new Set<string>();
    const repeated = refs.filter((ref) => present.size === present.add(ref).size);
    const lost = [...writes]
      .filter(([ref, { acknowledgedAtMs = atMs }]) => acknowledgedAtMs < atMs && !present.has(ref))
      .map(([ref]) => ref);
    const findings = {
      'acknowledged, but missing': lost,
      'stored twice': repeated,
      'never written': refs.filter((ref) => !writes.has(ref)),
      'refused, but stored': refs.filter((ref) => writes.get(ref)?.isRefused),
      'written later': refs.filter((ref) => (writes.get(ref)?.startedAtMs ?? 0) > atMs),
    };
    return Object.entries(findings)
      .filter(([, found]) => found.length > 0)
      .map(
        ([what, found]) => `${database}: ${found.length} ${what} (${found.slice(0, shownRefs)})`,
      );
  }
}
