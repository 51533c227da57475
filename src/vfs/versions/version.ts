import type { Tree } from './page-map.ts';

/** An immutable state of a database. */
export class Version implements Tree {
  /** The version number. Each new version of a database gets a higher one. */
  readonly number: number;
  readonly root: number;
  readonly levels: number;
  readonly pageCount: number;
  /** The change counter that SQLite's pagers see for this version. */
  readonly counter: number;
  /** True if leadership was lost, so that this version will never be committed. */
  dropped = false;
  pinCount = 0;
  /** Caches the result of `Database.schemaCookieIn`. */
  schemaCookie: number | undefined;
  /**
   * SQLite notices a new schema only by its cookie, which starts over when a database is dropped, and
   * repeats when uncommitted transactions are discarded. Either begins a new epoch, so versions with
   * the same epoch and the same cookie have the same schema.
   */
  readonly schemaEpoch: number;
  /** See `Database.noteSchemaEdit`. */
  schemaEdits = 0;

  constructor(
    number: number,
    { root, levels }: Tree,
    pageCount: number,
    counter: number,
    schemaEpoch: number,
  ) {
    this.number = number;
    this.root = root;
    this.levels = levels;
    this.pageCount = pageCount;
    this.counter = counter;
    this.schemaEpoch = schemaEpoch;
  }
}

/**
 * The range of versions that contain an object such as a page: from `birth` up to, but not
 * including, `death`.
 */
export interface VersionSpan {
  readonly birth: number;
  readonly death: number;
}

/**
 * Tracks a database's pinned versions and the objects that only they keep alive. An object that new
 * versions no longer use is owned by the newest pinned version that contains it. When that version
 * is unpinned, the object passes to the next older one, or is freed.
 */
export class PinnedVersions<Thing> {
  /**
   * The pinned versions, sorted by version number. `kept` lists the objects that each one is
   * keeping alive.
   */
  readonly #pins: { readonly version: Version; kept: Thing[] }[] = [];

  get size(): number {
    return this.#pins.length;
  }

  pin(version: Version): void {
    version.pinCount++;
    if (version.pinCount > 1) return;
    const pins = this.#pins;
    // Search from the end, since nearly all pinned versions are recent.
    let at = pins.length;
    while (at > 0 && (pins[at - 1]?.version.number ?? 0) > version.number) at--;
    const pin = { version, kept: [] };
    if (at === pins.length) pins.push(pin);
    else pins.splice(at, 0, pin);
  }

  /**
   * Unpins a version. If that was its last pin, returns the objects that it was keeping alive. The
   * caller must pass each of them to `keep`, since an older pinned version may still need it, and
   * free it otherwise.
   */
  unpin(version: Version): readonly Thing[] {
    version.pinCount--;
    if (version.pinCount > 0) return nothing;
    const pins = this.#pins;
    // Fast path for the common case, in which a read has just finished with the newest pinned
    // version.
    if (pins.at(-1)?.version === version) return pins.pop()?.kept ?? nothing;
    const at = pins.findIndex((pin) => pin.version === version);
    return pins.splice(at, 1)[0]?.kept ?? nothing;
  }

  /**
   * Offers an object that new versions no longer use to the pinned versions. Returns true if one of
   * them contains it and now keeps it alive, or false if it can be freed.
   */
  keep(thing: Thing, { birth, death }: VersionSpan): boolean {
    const pins = this.#pins;
    let at = pins.length - 1;
    while (at >= 0 && (pins[at]?.version.number ?? 0) >= death) at--;
    // Avoid a negative index, which sends V8 down a slow path.
    const pin = at < 0 ? undefined : pins[at];
    if (pin === undefined || pin.version.number < birth) return false;
    pin.kept.push(thing);
    return true;
  }
}

const nothing: readonly never[] = [];
