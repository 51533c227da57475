import type { FiledChanges, HeldFile } from '../../protocol/held-file.ts';
import type { EntryName } from '../../protocol/log.ts';
import { bytesOfPart, type SharedPart, sizeOfPart } from '../../protocol/shared-part.ts';
import type { SnapshotData } from '../../raft/types.ts';

/** Memory that is moved to the other thread instead of being copied. */
export type Transfer = readonly ArrayBuffer[];

/** See HeldFile. The other thread releases the snapshot with this number when it does not need the file any more. */
export interface LentFile extends Omit<HeldFile, 'release'> {
  readonly snapshot: number;
}

/** See FiledChanges. It is released like a LentFile. */
export interface LentChanges extends Omit<FiledChanges, 'release'> {
  readonly snapshot: number;
}

/** Messages about the bytes of snapshots. `snapshot` is a snapshot, `stream` one pass over its bytes. */
export type SnapshotStreamMessage =
  | {
      readonly type: 'snapshotOpen';
      readonly snapshot: number;
      readonly stream: number;
      /** What to read. Undefined: the whole content. */
      readonly changes: { readonly since: EntryName | undefined } | undefined;
    }
  | {
      readonly type: 'snapshotBytes';
      readonly stream: number;
      readonly bytes: Uint8Array | SharedPart;
    }
  | { readonly type: 'snapshotEnd'; readonly stream: number; readonly error: string | undefined }
  /** The reader has used `bytes`: the sender may send as many more. */
  | { readonly type: 'snapshotTaken'; readonly stream: number; readonly bytes: number }
  /** The reader stops before the end. */
  | { readonly type: 'snapshotCancel'; readonly stream: number }
  | { readonly type: 'snapshotRelease'; readonly snapshot: number };

type Post = (message: SnapshotStreamMessage, transfer?: Transfer) => void;

/** How many bytes of one stream may be on their way between the threads. */
const WINDOW_BYTES = 8 * 1024 * 1024;

/** Sends snapshots of this thread to the other thread, as fast as the other thread reads them. */
export class SnapshotLender {
  readonly #post: Post;
  readonly #ownsChunks: boolean;
  readonly #lent = new Map<number, SnapshotData>();
  readonly #streams = new Map<number, Outgoing>();
  #last = 0;

  /** @param ownsChunks nobody else uses the memory of the snapshots' chunks: it moves to the other thread */
  constructor(post: Post, ownsChunks = false) {
    this.#post = post;
    this.#ownsChunks = ownsChunks;
  }

  /** Returns the number by which the other thread reads the snapshot. The other thread releases it. */
  lend(data: SnapshotData): number {
    this.#last++;
    this.#lent.set(this.#last, data);
    return this.#last;
  }

  /** A snapshot that the other thread has not released. */
  lent(snapshot: number): SnapshotData | undefined {
    return this.#lent.get(snapshot);
  }

  /** Tells the other thread where pages are. It releases the file when it does not need them any more. */
  lendChanges({ databases, path, release, replaced }: FiledChanges): LentChanges {
    const snapshot = this.lend({ sizeBytes: 0, chunks: nothing, release });
    return { databases, path, replaced, snapshot };
  }

  /** Lets the other thread read the file of a snapshot, if it has one. */
  lendFile(data: SnapshotData): LentFile | undefined {
    const held = data.holdFile?.();
    if (held === undefined) return undefined;
    const { databases, path, release } = held;
    return { databases, path, snapshot: this.lend({ ...data, release }) };
  }

  receive(message: SnapshotStreamMessage): void {
    if (message.type === 'snapshotOpen') {
      const data = this.#lent.get(message.snapshot);
      const { changes } = message;
      const chunks =
        data?.sharedParts?.(changes) ??
        (changes === undefined ? data?.chunks() : data?.changesSince?.(changes.since));
      const isNew = this.#ownsChunks || changes !== undefined || data?.sharedParts !== undefined;
      if (chunks !== undefined) void this.#send(message.stream, chunks, isNew);
    } else if (message.type === 'snapshotTaken') {
      this.#streams.get(message.stream)?.taken(message.bytes);
    } else if (message.type === 'snapshotCancel') {
      this.#streams.get(message.stream)?.cancel();
    } else if (message.type === 'snapshotRelease') {
      this.#lent.get(message.snapshot)?.release();
      this.#lent.delete(message.snapshot);
    }
  }

  /** The other thread has ended. */
  close(): void {
    for (const stream of this.#streams.values()) stream.cancel();
    for (const data of this.#lent.values()) data.release();
    this.#lent.clear();
  }

  /** `isNew`: nobody else uses the memory of the chunks. */
  async #send(
    stream: number,
    chunks: AsyncIterable<Uint8Array | SharedPart>,
    isNew: boolean,
  ): Promise<void> {
    const outgoing = new Outgoing();
    this.#streams.set(stream, outgoing);
    let failure: string | undefined;
    try {
      for await (const chunk of chunks) {
        // Memory that has moved has no length any more.
        const length = sizeOfPart(chunk);
        const [bytes, transfer] = postable(chunk, isNew);
        this.#post({ type: 'snapshotBytes', stream, bytes }, transfer);
        await outgoing.sent(length);
        if (outgoing.cancelled) break;
      }
    } catch (error) {
      failure = error instanceof Error ? error.message : String(error);
    }
    this.#streams.delete(stream);
    if (!outgoing.cancelled) this.#post({ type: 'snapshotEnd', stream, error: failure });
  }
}

/** What the other thread can get, and the memory that moves to it. `isNew`: nobody else uses the memory of the chunk. */
function postable(
  chunk: Uint8Array | SharedPart,
  isNew: boolean,
): readonly [Uint8Array | SharedPart, Transfer] {
  if (!(chunk instanceof Uint8Array)) return [chunk, []];
  const isWhole = chunk.length === chunk.buffer.byteLength;
  // Else a copy: chunks may be views of pages that this thread keeps.
  const bytes = isNew && isWhole ? chunk : new Uint8Array(chunk);
  return [bytes, [bytes.buffer as ArrayBuffer]];
}

/** Reads snapshots of the other thread. */
export class SnapshotBorrower {
  readonly #post: Post;
  readonly #streams = new Map<number, Incoming>();
  #last = 0;

  constructor(post: Post) {
    this.#post = post;
  }

  /** The snapshot with this number. `knowsChanges`: it has `changesSince`. */
  borrow(snapshot: number, sizeBytes: number, knowsChanges = false): SnapshotData {
    let released = false;
    return {
      sizeBytes,
      chunks: () => this.#chunks(snapshot, undefined),
      changesSince: knowsChanges ? (since) => this.#chunks(snapshot, { since }) : undefined,
      release: () => {
        if (!released) this.#post({ type: 'snapshotRelease', snapshot });
        released = true;
      },
    };
  }

  /** What `release` of the original does. */
  releaseOf({ snapshot }: LentFile | LentChanges): () => void {
    return this.borrow(snapshot, 0).release;
  }

  receive(message: SnapshotStreamMessage): void {
    if (message.type === 'snapshotBytes') {
      this.#streams.get(message.stream)?.push(message.bytes);
    } else if (message.type === 'snapshotEnd') {
      this.#streams.get(message.stream)?.end(message.error);
    }
  }

  /** The chunks arrive as they were sent: none is divided or joined. */
  async *#chunks(
    snapshot: number,
    changes: Extract<SnapshotStreamMessage, { type: 'snapshotOpen' }>['changes'],
  ): AsyncGenerator<Uint8Array> {
    const stream = ++this.#last;
    const incoming = new Incoming();
    this.#streams.set(stream, incoming);
    this.#post({ type: 'snapshotOpen', snapshot, stream, changes });
    try {
      for (;;) {
        const part = await incoming.next();
        if (part === undefined) return;
        const bytes = bytesOfPart(part);
        yield bytes;
        this.#post({ type: 'snapshotTaken', stream, bytes: bytes.length });
      }
    } finally {
      this.#streams.delete(stream);
      if (!incoming.ended) this.#post({ type: 'snapshotCancel', stream });
    }
  }
}

async function* nothing(): AsyncGenerator<Uint8Array> {}

/** Limits how far one stream runs ahead of its reader. */
class Outgoing {
  cancelled = false;
  #outstanding = 0;
  #wake: () => void = () => {};

  taken(bytes: number): void {
    this.#outstanding -= bytes;
    this.#wake();
  }

  cancel(): void {
    this.cancelled = true;
    this.#wake();
  }

  /** Counts bytes that were sent. Resolves when more may be sent. */
  async sent(bytes: number): Promise<void> {
    this.#outstanding += bytes;
    while (this.#outstanding >= WINDOW_BYTES && !this.cancelled) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}

/** Chunks that have arrived and were not read yet. */
class Incoming {
  ended = false;
  #error: string | undefined;
  readonly #chunks: (Uint8Array | SharedPart)[] = [];
  #wake: () => void = () => {};

  push(bytes: Uint8Array | SharedPart): void {
    this.#chunks.push(bytes);
    this.#wake();
  }

  end(error: string | undefined): void {
    this.ended = true;
    this.#error = error;
    this.#wake();
  }

  /** The next chunk. Undefined after the last one. Rejects when the other thread could not read the snapshot. */
  async next(): Promise<Uint8Array | SharedPart | undefined> {
    while (this.#chunks.length === 0 && !this.ended) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    const bytes = this.#chunks.shift();
    if (bytes === undefined && this.#error !== undefined) throw new Error(this.#error);
    return bytes;
  }
}
