import { DqliteError } from '../../base/errors.ts';
import type { Statement } from '../../sql/engine.ts';

/**
 * The statements that one client has prepared. A new statement gets the lowest free id, as in C
 * dqlite.
 */
export class PreparedStatements {
  readonly #slots: (Slot | undefined)[] = [];
  readonly #limit: number;
  /** All ids below this one are in use. */
  #lowestFree = 0;
  #memoryBytes = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** True if no more statements can be prepared. */
  get full(): boolean {
    return this.#lowestFree >= this.#limit;
  }

  /** The total memory used by the statements. */
  get memoryBytes(): number {
    return this.#memoryBytes;
  }

  /**
   * Adds a statement and returns its id. The caller must check `full` first. `sharedText` is the
   * statement's cache key for shared read connections, if it may run on one.
   */
  add(statement: Statement, memoryBytes: number, sharedText: string | undefined): number {
    const id = this.#lowestFree;
    this.#memoryBytes += memoryBytes;
    this.#slots[id] = { statement, memoryBytes, sharedText };
    do this.#lowestFree++;
    while (this.#slots[this.#lowestFree] !== undefined);
    return id;
  }

  /**
   * Replaces a statement with a recompiled one under the same id.
   * @throws DqliteError `noStatement`
   */
  replace(id: number, statement: Statement): void {
    const slot = this.#slot(id);
    const { memoryBytes } = statement;
    slot.statement.finalize();
    this.#memoryBytes += memoryBytes - slot.memoryBytes;
    this.#slots[id] = { ...slot, statement, memoryBytes };
  }

  /** @throws DqliteError `noStatement` */
  get(id: number): Statement {
    return this.#slot(id).statement;
  }

  /**
   * Returns the statement's cache key for shared read connections, or undefined if it needs the
   * session's own connection.
   */
  sharedText(id: number): string | undefined {
    return this.#slots[id]?.sharedText;
  }

  find(id: number): Statement | undefined {
    return this.#slots[id]?.statement;
  }

  /** Frees a statement and its id. @throws DqliteError `noStatement` */
  finalize(id: number): void {
    const { statement, memoryBytes } = this.#slot(id);
    statement.finalize();
    this.#memoryBytes -= memoryBytes;
    this.#slots[id] = undefined;
    this.#lowestFree = Math.min(this.#lowestFree, id);
  }

  #slot(id: number): Slot {
    const slot = this.#slots[id];
    if (slot === undefined) throw DqliteError.of('noStatement');
    return slot;
  }
}

interface Slot {
  readonly statement: Statement;
  readonly memoryBytes: number;
  readonly sharedText: string | undefined;
}
