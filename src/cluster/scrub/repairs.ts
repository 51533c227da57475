import { basename } from 'node:path';
import type { Logger } from '../../base/logger.ts';
import type { Damage, Repaired, StoredPage } from '../../storage/scrub/damage.ts';

/** The dependencies of `Repairs`. */
export interface RepairsDependencies {
  /** Asks for the right content of a page. Undefined: nobody has it. */
  readonly findPage: (page: StoredPage) => Promise<Uint8Array | undefined>;
  /** See `DiskRaftStore.repair`. */
  readonly repair: (damage: Damage, page: Uint8Array | undefined) => Promise<Repaired>;
  readonly logger: Logger;
}

/** A bad disk could fill the log: after so many lines only the numbers are reported. */
const mostLines = 100;

/** Repairs what the disk has lost, while the server runs. */
export class Repairs {
  /** Damaged places that were found since the start of the server. */
  found = 0;
  readonly #deps: RepairsDependencies;
  readonly #known = new Set<string>();

  constructor(deps: RepairsDependencies) {
    this.#deps = deps;
  }

  /** Repairs one place. A part of the work may follow later: a new snapshot, or the next checkpoint. */
  async repair(damage: Damage): Promise<void> {
    const { findPage, logger, repair } = this.#deps;
    const { kind, offset, path, what } = damage;
    const place = `${path} ${offset}`;
    if (!this.#known.has(place)) this.found++;
    this.#known.add(place);
    const content = kind === 'page' ? await findPage(damage.page) : undefined;
    const repaired = await repair(damage, content);
    if (this.found > mostLines) return;
    const fields = { file: basename(path), offset, what, outcome: outcomes[repaired] };
    logger.warn(fields, 'the disk has damaged a file');
  }
}

const outcomes: { readonly [K in Repaired]: string } = {
  mended: 'repaired',
  unneeded: 'not needed any more',
  replacing: 'a new snapshot takes its place',
};
