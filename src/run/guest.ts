import type { Socket } from 'node:net';

/**
 * A process of the program that runs as another user. The supervisor connects on its behalf, and first
 * describes the file that the process has opened to prove its rights. See supervisor/gate.rs.
 */
export interface Guest {
  readonly user: bigint;
  readonly rights: (typeof rights)[number];
  readonly device: bigint;
  readonly inode: bigint;
}

const rights = ['none', 'read', 'write'] as const;
const wordBytes = 8;
const descriptionBytes = 4 * wordBytes;

/** Reads the description, and calls back with the socket ready for the extension's first message. */
export function readGuest(socket: Socket, callback: (guest: Guest) => void): void {
  const read = (): void => {
    const bytes: Buffer | null = socket.read(descriptionBytes);
    if (bytes?.length !== descriptionBytes) return;
    socket.off('readable', read);
    const word = (at: number) => bytes.readBigUInt64LE(at * wordBytes);
    callback({
      user: word(0),
      rights: rights[Number(word(1))] ?? 'none',
      device: word(2),
      inode: word(3),
    });
  };
  socket.on('readable', read).on('error', () => {});
}
