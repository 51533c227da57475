/** The numbers of the pages that a transaction has read or written. One bit each, in memory that can go to another thread. */
export class TouchedPages {
  readonly bits: Uint8Array;

  /** @param bits those of another `TouchedPages`, or zeros */
  constructor(bits: Uint8Array) {
    this.bits = bits;
  }

  /** For a database of this size. Later pages are not noted: a transaction that adds pages also changes the first one. */
  static upTo(pageCount: number): TouchedPages {
    return new TouchedPages(new Uint8Array((pageCount >>> 3) + 1));
  }

  add(page: number): void {
    const at = page >>> 3;
    if (at < this.bits.length) this.bits[at] = (this.bits[at] ?? 0) | (1 << (page & 7));
  }

  has(page: number): boolean {
    return ((this.bits[page >>> 3] ?? 0) & (1 << (page & 7))) !== 0;
  }
}
