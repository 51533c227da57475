import { checkpointSourceId, type SlotTable } from '../backing/slot-table.ts';

/**
 * Remembers the checksum that each page had when it became part of a version, so that a page that
 * has since been corrupted in memory is not used as the base of a delta. No server, not even this
 * one after a restart, could apply that delta. Checkpoints and snapshots check their pages against
 * these checksums too.
 */
export class PageChecksums {
  readonly compute: (page: Uint8Array) => number;
  readonly #slots: SlotTable;
  /** The checksum of each slot, or 0 if it is unknown. */
  #known = new Uint32Array(1024);

  constructor(slots: SlotTable, checksum: (page: Uint8Array) => number) {
    this.#slots = slots;
    this.compute = checksum;
  }

  record(slot: number, checksum: number): void {
    if (slot >= this.#known.length) {
      const known = new Uint32Array(Math.ceil(1.5 * slot));
      known.set(this.#known);
      this.#known = known;
    }
    this.#known[slot] = checksum;
  }

  /** Call this for consecutive slots whose new pages are not in memory. */
  forget(first: number, count: number): void {
    this.#known.fill(0, first, first + count);
  }

  /** Returns the checksum of a slot's page, or 0 if it is unknown. */
  of(slot: number): number {
    const isStored = this.#slots.sourceOf(slot) === checkpointSourceId;
    return (this.#known[slot] || (isStored ? this.#slots.checksumOf(slot) : 0)) >>> 0;
  }

  /** Returns false if a slot's page is known to have changed. */
  isIntact(slot: number, page: Uint8Array): boolean {
    const known = this.of(slot);
    return known === 0 || known === this.compute(page) >>> 0;
  }
}
