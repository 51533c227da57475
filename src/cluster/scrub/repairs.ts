import { basename } from 'node:path';
import type { Logger } from '../../base/logger.ts';
import type { Damage, Repaired, StoredPage } from '../../storage/scrub/damage.ts';

export interface RepairsDependencies {
  /** Fetches an intact copy of a page, or resolves to undefined if no member has one. */
  readonly findPage: (page: StoredPage) => Promise<Uint8Array | undefined>;
  /**
   * Repairs corruption in the data directory, using `page` as the correct contents if a page is
   * corrupt (see `DiskRaftStore.repair`).
   */
  readonly repair: (damage: Damage, page: Uint8Array | undefined) => Promise<Repaired>;
  readonly logger: Logger;
}

/** A failing disk could flood the log, so after this many messages only the counts are reported. */
const maxLines = 100;

/** Repairs disk corruption while the server is running. */
export class Repairs {
  /** The number of corrupt locations found since startup. */
  found = 0;
  readonly #deps: RepairsDependencies;
  readonly #known = new Set<string>();

  constructor(deps: RepairsDependencies) {
    this.#deps = deps;
  }

  /**
   * Repairs one location. Some of the work may be deferred to a new snapshot or the next
   * checkpoint.
   */
  async repair(damage: Damage): Promise<void> {
    const { findPage, logger, repair } = this.#deps;
    const { kind, offset, path, what } = damage;
    const location = `${path} ${offset}`;
    if (!this.#known.has(location)) this.found++;
    this.#known.add(location);
    const content = kind === 'page' ? await findPage(damage.page) : undefined;
    const repaired = await repair(damage, content);
    if (this.found > maxLines) return;
    const fields = { file: basename(path), offset, what, outcome: outcomes[repaired] };
    logger.warn(fields, 'a file is corrupt on disk');
  }
}

const outcomes: { readonly [K in Repaired]: string } = {
  mended: 'repaired',
  unneeded: 'not needed any more',
  replacing: 'a new snapshot replaces it',
};
