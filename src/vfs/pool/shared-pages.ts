import { assert } from '../../base/assert.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { LogReader, type LogReading } from '../backing/log-runs.ts';
import { LostPageError, type SharedSources, sourceKind } from '../backing/page-source.ts';
import {
  groupOf,
  indexIn,
  noSource,
  type PagePlace,
  type SharedGroup,
  SlotGroup,
} from '../backing/slot-table.ts';
import type { NodeBlocks } from '../versions/page-map.ts';
import { placeOf, Slab, type SlabChange, slabOf } from './frames.ts';

/** What another thread has to learn of the main thread's pages before it reads a version. */
export interface PageChanges {
  readonly slabs: readonly SlabChange[];
  /** New groups of slots. */
  readonly groups: readonly SharedGroup[];
  /** Memory of new blocks of nodes. */
  readonly nodes: readonly SharedArrayBuffer[];
  /** Memory for pages that the thread writes. */
  readonly spares: readonly SharedArrayBuffer[];
  /** The word of this thread in `Eviction.readers`. */
  readonly reader: Int32Array;
  readonly sources: SharedSources;
  /** The descriptor of a file for pages that the thread writes. Undefined: they stay in memory. */
  readonly spill: number | undefined;
}

/** How a thread reads the sources of pages. */
export interface PageReading extends LogReading {
  /** Tells the main thread that this thread cannot read the page of a slot: see `BufferPool.tryAgain`. */
  readonly ask: (slot: number) => void;
}

/**
 * The pages of the main thread, as an SQL thread reads them. Pages that are not in memory come from their source, and do not come into
 * memory: so a statement that reads a whole database drives nobody else's pages out.
 */
export class SharedPages {
  readonly #reading: PageReading;
  readonly #slabs: (Slab | undefined)[] = [];
  readonly #groups: SlotGroup[] = [];
  readonly #nodes: Int32Array[] = [];
  readonly #run = new FileRun();
  readonly #log: LogReader;
  #reader: Int32Array = new Int32Array(1);
  #sources: SharedSources | undefined;
  #sourceOfRun = noSource;

  constructor(reading: PageReading) {
    this.#reading = reading;
    this.#log = new LogReader(reading);
  }

  get nodes(): NodeBlocks {
    return this.#nodes;
  }

  follow({ groups, nodes, reader, slabs, sources }: PageChanges): void {
    this.#log.memory = sources.logRuns;
    this.#reader = reader;
    this.#sources = sources;
    // A source of this statement may have the id that another one had before.
    this.#sourceOfRun = noSource;
    for (const { index, slab } of slabs) {
      while (this.#slabs.length <= index) this.#slabs.push(undefined);
      this.#slabs[index] = slab && new Slab(slab);
    }
    for (const group of groups) this.#groups.push(new SlotGroup(group));
    for (const memory of nodes) this.#nodes.push(new Int32Array(memory));
  }

  /** The 4096 bytes of a slot. When you ask for another page, they may change. @throws LostPageError */
  page(slot: number): Uint8Array {
    const group = this.#groups[groupOf(slot)];
    if (group === undefined) throw new RangeError(`there is no slot ${slot}`);
    const at = indexIn(slot);
    for (;;) {
      const frame = Atomics.load(group.frames, at);
      const slab = frame === 0 ? undefined : this.#slabs[slabOf(frame)];
      if (slab !== undefined) {
        Atomics.store(this.#reader, 0, frame);
        // The frame may have another page by now, or another slab may have its number: one that this thread does not know.
        const isSame = Atomics.load(group.frames, at) === frame;
        if (isSame && slab.slots[placeOf(frame)] === slot) return slab.page(placeOf(frame));
      }
      const page = this.#fromSource(group, slot);
      if (page !== undefined) return page;
    }
  }

  /** Undefined: look again. */
  #fromSource(group: SlotGroup, slot: number): Uint8Array | undefined {
    const sources = this.#sources;
    assert(sources !== undefined, 'a thread follows the main thread before it reads');
    const place = group.loadPlace(indexIn(slot));
    const answers = Atomics.load(sources.answers, 0);
    const page = this.#read(sources, place) ?? this.#read(sources, place);
    // A source closes only after its last page has got another place. So look at the source first.
    const isClosed = Atomics.load(sources.kinds, place.source) === sourceKind.closed;
    const { block, checksum, source } = group.loadPlace(indexIn(slot));
    const hasMoved =
      source !== place.source || block !== place.block || checksum !== place.checksum;
    // Also when a page was read: the id of the source may have gone to another one.
    if (hasMoved) return undefined;
    if (page !== undefined) return page;
    if (isClosed) throw new LostPageError();
    this.#reading.ask(slot);
    Atomics.wait(sources.answers, 0, answers);
    return undefined;
  }

  /** Undefined: the block has other content, at least when it was read. The next call reads it again. */
  #read(sources: SharedSources, { block, checksum, source }: PagePlace): Uint8Array | undefined {
    const { checksum: checksumOf, read } = this.#reading;
    const kind = Atomics.load(sources.kinds, source);
    if (kind === sourceKind.closed) return undefined;
    if (source !== this.#sourceOfRun) this.#run.forget();
    this.#sourceOfRun = source;
    try {
      if (kind === sourceKind.log) return this.#log.page(block);
      const descriptor = Atomics.load(sources.descriptors, source);
      const page = this.#run.page(block, (target, offset) => read(descriptor, target, offset));
      if (page !== undefined && checksumOf(page) === checksum) return page;
    } catch {}
    this.#run.forget();
    return undefined;
  }
}

/** Pages that are read at once: 128 KiB. */
const longestRun = 32;

/**
 * The last pages that a thread has read from a file. A thread that needs a page behind the last one probably needs those that follow, too. The
 * operating system does not see this, because all threads read from one open file.
 */
class FileRun {
  readonly #pages = Buffer.alloc(longestRun * pageBytes);
  #first = 0;
  #count = 0;
  #last = 0;

  /** The content of a block, as it was when it was read. Undefined: it lies behind the end of the file. */
  page(
    block: number,
    read: (target: Uint8Array, offset: number) => number,
  ): Uint8Array | undefined {
    if (block < this.#first || block >= this.#first + this.#count) {
      const count = block === this.#last + 1 ? longestRun : 1;
      const target = this.#pages.subarray(0, count * pageBytes);
      this.#first = block;
      this.#count = 0;
      this.#count = Math.floor(read(target, block * pageBytes) / pageBytes);
    }
    this.#last = block;
    const at = (block - this.#first) * pageBytes;
    return this.#count === 0 ? undefined : this.#pages.subarray(at, at + pageBytes);
  }

  /** Call it when another file may be open, or pages of the file may have changed. */
  forget(): void {
    this.#count = 0;
  }
}
