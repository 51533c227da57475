import { assert } from '../../base/assert.ts';
import { sharedChunkBytes } from '../../base/shared-arena.ts';
import { encoded, type UnencodedPart } from '../../pages/unencoded-part.ts';

/** A command on its way to the Raft thread. Its bytes, or the pages for them, lie in memory that both threads share. */
export type PackedCommand =
  | UnencodedPart
  /** Without `memory` the command lies in the memory of the one before. */
  | readonly [start: number, sizeBytes: number, memory?: SharedArrayBuffer];

/**
 * One end of the way of commands. Each time a message names shared memory, the other thread gets a new object for it, which takes time and
 * has to be collected. So both ends remember the memory of the last command.
 */
export class CommandPacking {
  #memory: SharedArrayBuffer | undefined;

  /** A command that is not in shared memory is copied there. */
  pack(command: Buffer | UnencodedPart): PackedCommand {
    if (!(command instanceof Uint8Array)) return command;
    const { buffer, byteOffset, length } = shared(command);
    if (buffer === this.#memory) return [byteOffset, length];
    this.#remember(buffer);
    return [byteOffset, length, buffer];
  }

  /** Call it for all packed commands in their order. The result is a view of the shared memory, or is encoded now. */
  unpack(command: PackedCommand): Buffer {
    if ('runs' in command) return encoded(command);
    const [start, sizeBytes, memory = this.#memory] = command;
    assert(memory !== undefined, 'both ends know the memory of a command');
    this.#remember(memory);
    return Buffer.from(memory, start, sizeBytes);
  }

  /** A large command has memory of its own. Keeping it here would keep it from being freed. */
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
