import type { ClientMemory } from '../../../gateway/sessions/client-memory.ts';
import { shown } from '../body/values.ts';
import { HeldMemory, memoryUsedUp } from '../held-memory.ts';
import { malformed } from '../http-error.ts';

/** The memory of a stored text beside its characters. */
const ENTRY_BYTES = 100;

const noTexts: ReadonlyMap<unknown, string> = new Map();

/** The SQL texts that the client of a stream has stored, by the ids that it has given them. */
export class StoredTexts {
  readonly #all: ClientMemory;
  /** Made with the first text: most streams store none. */
  #texts: Map<unknown, string> | undefined;
  #memory: HeldMemory | undefined;
  #areEvicted = false;

  constructor(all: ClientMemory) {
    this.#all = all;
  }

  /** @throws HttpError */
  get(id: unknown): string {
    const text = this.#texts?.get(id);
    if (text !== undefined) return text;
    if (this.#areEvicted) throw memoryUsedUp();
    throw malformed(`there is no stored SQL text with the id ${shown(id)}`);
  }

  /** @throws HttpError when the memory for clients is used up */
  set(id: unknown, sql: string): void {
    if (typeof id !== 'number' && typeof id !== 'string')
      throw malformed('sql_id must be a number');
    this.delete(id);
    this.#texts ??= new Map();
    this.#memory ??= new HeldMemory(this.#all);
    this.#memory.onEviction = () => {
      this.#texts?.clear();
      this.#areEvicted = true;
    };
    this.#memory.take(memoryOf(id, sql));
    this.#texts.set(id, sql);
  }

  delete(id: unknown): void {
    const sql = this.#texts?.get(id);
    if (sql === undefined) return;
    this.#texts?.delete(id);
    this.#memory?.free(memoryOf(id, sql));
  }

  /** The texts by their ids. */
  get all(): ReadonlyMap<unknown, string> {
    return this.#texts ?? noTexts;
  }

  /** Call it when the stream ends. */
  clear(): void {
    this.#texts?.clear();
    this.#memory?.free();
  }
}

function memoryOf(id: unknown, sql: string): number {
  return ENTRY_BYTES + String(id).length + Buffer.byteLength(sql);
}
