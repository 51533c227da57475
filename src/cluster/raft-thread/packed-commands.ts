import { assert } from '../../base/assert.ts';
import { sharedChunkBytes } from '../../base/shared-arena.ts';
import { encoded, type UnencodedPart } from '../../vfs/checkpoint/unencoded-part.ts';

/**
 * A command in transit to the Raft thread. Its bytes, or the pages that it is encoded from, are in
 * shared memory.
 */
export type PackedCommand =
  | UnencodedPart
  /**
   * An encoded command's position in a shared buffer. If `memory` is omitted, the command is in the
   * same buffer as the previous command.
   */
  | readonly [start: number, sizeBytes: number, memory?: SharedArrayBuffer];

/**
 * Packs or unpacks commands at one end of the channel. Every time a message references shared
 * memory, the receiving thread gets a new wrapper object, which is slow and creates garbage. To
 * avoid this, both ends remember the last command's buffer.
 */
export class CommandPacking {
  #memory: SharedArrayBuffer | undefined;

  /** Packs a command, copying it into shared memory if necessary. */
  pack(command: Buffer | UnencodedPart): PackedCommand {
    if (!(command instanceof Uint8Array)) return command;
    const { buffer, byteOffset, length } = shared(command);
    if (buffer === this.#memory) return [byteOffset, length];
    this.#remember(buffer);
    return [byteOffset, length, buffer];
  }

  /**
   * Unpacks a command. Must be called for every packed command, in order. The result is either a
   * view of the shared memory or a newly encoded buffer.
   */
  unpack(command: PackedCommand): Buffer {
    if ('runs' in command) return encoded(command);
    const [start, sizeBytes, memory = this.#memory] = command;
    assert(memory !== undefined, 'both ends know the memory of a command');
    this.#remember(memory);
    return Buffer.from(memory, start, sizeBytes);
  }

  /**
   * Remembers the buffer for the next command. A large command's dedicated buffer is skipped,
   * because holding on to it would keep it from being freed.
   */
  #remember(memory: SharedArrayBuffer): void {
    if (memory.byteLength <= sharedChunkBytes) this.#memory = memory;
  }
}

function shared(command: Buffer): Buffer<SharedArrayBuffer> {
  if (command.buffer instanceof SharedArrayBuffer) return command as Buffer<SharedArrayBuffer>;
  const copy = Buffer.from(new SharedArrayBuffer(command.length));
  copy.set(command);
  return copy;
}
