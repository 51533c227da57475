import {
  type ClientMemory,
  type MemoryHolder,
  MemoryShare,
} from '../../gateway/sessions/client-memory.ts';
import { HttpError } from './http-error.ts';

/** The memory that the server holds for one request or one stream. It counts against `--max-client-memory`. */
export class HeldMemory implements MemoryHolder {
  readonly memory: MemoryShare;
  /** Called when all clients together hold too much, and this one the most. Work that takes memory all the time ends by itself. */
  onEviction: (() => void) | undefined;
  readonly #all: ClientMemory;
  readonly #uncountedBytes: number;
  #bytes = 0;
  #isEvicted = false;

  /** @param uncountedBytes up to this much is not counted, which saves time for short requests */
  constructor(all: ClientMemory, uncountedBytes = 0) {
    this.memory = new MemoryShare(all);
    this.#all = all;
    this.#uncountedBytes = uncountedBytes;
  }

  /** @throws HttpError when the memory is used up, and no other client holds more */
  take(bytes: number): void {
    if (this.#isEvicted) throw memoryUsedUp();
    const wanted = this.#bytes + bytes;
    if (wanted > this.#uncountedBytes) {
      if (wanted > this.#all.limitBytes) throw tooLarge(this.#all.limitBytes);
      if (!this.memory.mayTake(wanted - this.memory.heldBytes)) throw memoryUsedUp();
      if (this.memory.heldBytes === 0) this.#all.add(this);
      this.memory.hold(wanted);
    }
    this.#bytes = wanted;
  }

  /** Gives back some of the memory, or all. */
  free(bytes = this.#bytes): void {
    this.#bytes = Math.max(0, this.#bytes - bytes);
    if (this.memory.heldBytes === 0) return;
    this.memory.hold(this.#bytes);
    if (this.#bytes === 0) this.#all.delete(this);
  }

  giveWay(): void {
    this.free();
    this.#isEvicted = true;
    this.onEviction?.();
  }
}

/** Other clients need the memory at present. */
export function memoryUsedUp(): HttpError {
  const message =
    'the memory for clients is used up, and this one holds the most of it: try again, or see --max-client-memory';
  return new HttpError(503, 'BUSY', message);
}

function tooLarge(limitBytes: number): HttpError {
  const message = `the client needs too much memory: --max-client-memory allows ${limitBytes} bytes; send less at a time`;
  return new HttpError(413, 'REQUEST_TOO_LARGE', message);
}
