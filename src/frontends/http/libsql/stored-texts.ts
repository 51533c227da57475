import type { ClientMemory } from '../../../gateway/sessions/client-memory.ts';
import { shown } from '../body/values.ts';
import { HeldMemory, memoryUsedUp } from '../held-memory.ts';
import { malformed } from '../http-error.ts';

/** The memory overhead of one entry, excluding its characters. */
const entryBytes = 100;

const noTexts: ReadonlyMap<unknown, string> = new Map();

/** The SQL strings that a stream's client has stored, keyed by the ids that it chose. */
export class StoredTexts {
  readonly #all: ClientMemory;
  /** Created lazily, since most streams store nothing. */
  #texts: Map<unknown, string> | undefined;
  #memory: HeldMemory | undefined;
  /** Whether a text has been evicted or refused for lack of memory. */
  areIncomplete = false;

  constructor(all: ClientMemory) {
    this.#all = all;
  }

  /** @throws HttpError */
  get(id: unknown): string {
    const text = this.#texts?.get(id);
    if (text !== undefined) return text;
    if (this.areIncomplete) throw memoryUsedUp();
    throw malformed(`there is no stored SQL text with the id ${shown(id)}`);
  }

  /** @throws HttpError if client memory is exhausted */
  set(id: unknown, sql: string): void {
    if (typeof id !== 'number' && typeof id !== 'string')
      throw malformed('sql_id must be a number');
    this.delete(id);
    this.#texts ??= new Map();
    this.#memory ??= new HeldMemory(this.#all);
    this.#memory.onEviction = () => {
      this.#texts?.clear();
      this.areIncomplete = true;
    };
    try {
      this.#memory.take(memoryOf(id, sql));
    } catch (error) {
      this.areIncomplete = true;
      throw error;
    }
    this.#texts.set(id, sql);
  }

  delete(id: unknown): void {
    const sql = this.#texts?.get(id);
    if (sql === undefined) return;
    this.#texts?.delete(id);
    this.#memory?.free(memoryOf(id, sql));
  }

  /** The stored SQL strings, keyed by id. */
  get all(): ReadonlyMap<unknown, string> {
    return this.#texts ?? noTexts;
  }

  /** Releases all entries. Call it when the stream is closed. */
  clear(): void {
    this.#texts?.clear();
    this.#memory?.free();
  }
}

function memoryOf(id: unknown, sql: string): number {
  return entryBytes + String(id).length + Buffer.byteLength(sql);
}
