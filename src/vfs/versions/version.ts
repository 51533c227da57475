import type { Tree } from './page-map.ts';

/** One state of a database. It never changes. */
export class Version implements Tree {
  /** Versions of one database only grow. */
  readonly number: number;
  readonly root: number;
  readonly levels: number;
  readonly pageCount: number;
  /** The change counter that SQLite's pagers see on this version. */
  readonly counter: number;
  /** Leadership was lost: this version will never be committed. */
  dropped = false;
  pinCount = 0;

  constructor(number: number, { root, levels }: Tree, pageCount: number, counter: number) {
    this.number = number;
    this.root = root;
    this.levels = levels;
    this.pageCount = pageCount;
    this.counter = counter;
  }
}

/** What has lived from version `birth` on, and is no part of versions from `death` on. */
export interface Lifetime {
  readonly birth: number;
  readonly death: number;
}

/**
 * The pinned versions of a database, and what only they keep. A thing that is dead for new versions belongs to the newest pinned
 * version that still has it. When that version is unpinned, the thing goes to the next older one, or is free.
 */
export class PinnedVersions<Thing> {
  /** In the order of their numbers. */
  readonly #pins: { readonly version: Version; kept: Thing[] }[] = [];

  get size(): number {
    return this.#pins.length;
  }

  pin(version: Version): void {
    version.pinCount++;
    if (version.pinCount > 1) return;
    const pins = this.#pins;
    // Nearly all pinned versions are new: search from the end.
    let at = pins.length;
    while (at > 0 && (pins[at - 1]?.version.number ?? 0) > version.number) at--;
    const pin = { version, kept: [] };
    if (at === pins.length) pins.push(pin);
    else pins.splice(at, 0, pin);
  }

  /** Returns what the version alone has kept until now. Offer each thing to `keep` again. */
  unpin(version: Version): readonly Thing[] {
    version.pinCount--;
    if (version.pinCount > 0) return nothing;
    const pins = this.#pins;
    // Each read unpins the newest version.
    if (pins.at(-1)?.version === version) return pins.pop()?.kept ?? nothing;
    const at = pins.findIndex((pin) => pin.version === version);
    return pins.splice(at, 1)[0]?.kept ?? nothing;
  }

  /** True: a pinned version keeps the thing. False: the thing is free. */
  keep(thing: Thing, { birth, death }: Lifetime): boolean {
    const pins = this.#pins;
    let at = pins.length - 1;
    while (at >= 0 && (pins[at]?.version.number ?? 0) >= death) at--;
    // V8 takes a slow way for a negative index.
    const pin = at < 0 ? undefined : pins[at];
    if (pin === undefined || pin.version.number < birth) return false;
    pin.kept.push(thing);
    return true;
  }
}

const nothing: readonly never[] = [];
