import { DqliteError } from '../../base/errors.ts';
import type { Engine } from '../../sql/engine.ts';

/**
 * Holds the current SQL engine. If the engine fails, it is replaced by a new one on the same page
 * store.
 */
export class EngineInUse {
  #engine: Engine | undefined;
  readonly #replace: (cause: unknown) => Promise<Engine>;
  readonly #onFailure: () => void;

  /**
   * @param replace creates a new engine. Must not reject, since the server cannot continue without
   * one
   * @param onFailure called when the engine has failed, before its replacement exists
   */
  constructor(engine: Engine, replace: (cause: unknown) => Promise<Engine>, onFailure: () => void) {
    this.#engine = engine;
    this.#replace = replace;
    this.#onFailure = onFailure;
  }

  /** @throws DqliteError `engineRestarted` while the engine is being replaced */
  get current(): Engine {
    if (this.#engine === undefined) throw DqliteError.of('engineRestarted');
    return this.#engine;
  }

  /** See `Engine.releaseFreeMemory`. */
  releaseFreeMemory(release: (bytes: Uint8Array) => void): void {
    this.#engine?.releaseFreeMemory(release);
  }

  /**
   * Reports that a call into `engine` failed with `cause`. Transactions that SQLite has already
   * committed to the page store are not affected.
   */
  failed(engine: Engine, cause: unknown): void {
    if (this.#engine !== engine) return;
    this.#engine = undefined;
    engine.discard();
    this.#onFailure();
    void this.#replace(cause).then((next) => {
      this.#engine = next;
    });
  }
}
