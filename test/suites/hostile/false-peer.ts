import { frame, handshake, text, uint64, WireConnection } from '../../support/wire.ts';

/** A server's id and address. */
export interface Named {
  readonly id: number;
  readonly address: string;
}

/**
 * Connects to a server as a peer with the given id and address, so that the test can send peer
 * messages.
 */
export async function falsePeer(port: number, { id, address }: Named): Promise<WireConnection> {
  const wire = await WireConnection.connect(port);
  wire.send(Buffer.concat([handshake, frame(11, Buffer.concat([uint64(id), text(address)]))]));
  return wire;
}

/** Peer messages, built byte by byte. */
export const peerMessage = {
  heartbeat: (term: number) => message(1, uint64(term), uint64(0), uint64(0), uint64(0), uint64(0)),
  /**
   * Builds the header of a message with `count` commands of `sizeBytes` each. Their data must
   * follow.
   */
  entries: (term: number, count: number, sizeBytes: number) => {
    const entry = Buffer.concat([uint64(term), Buffer.from([1, 0, 0, 0]), size32(sizeBytes)]);
    const entries = Array.from({ length: count }, () => entry);
    const head = [term, 0, 0, 0, count].map(uint64);
    return message(1, ...head, ...entries);
  },
  requestVote: (term: number, candidate: number) =>
    message(3, uint64(term), uint64(candidate), uint64(2 ** 40), uint64(term - 1), uint64(1)),
  /** Builds the header of a snapshot of `sizeBytes`. Its data must follow. */
  snapshot: (term: number, members: readonly Named[], sizeBytes: number) => {
    const configuration = configurationOf(members);
    const head = [term, 2 ** 40, term, 1, configuration.length].map(uint64);
    return message(5, ...head, configuration, uint64(sizeBytes));
  },
} as const;

/** A snapshot with no databases. */
export const emptySnapshot = Buffer.concat([uint64(1), uint64(0)]);

function message(type: number, ...header: readonly Buffer[]): Buffer {
  const bytes = Buffer.concat(header);
  return Buffer.concat([uint64(type), uint64(bytes.length), bytes]);
}

/** Encodes a configuration in which all members are voters (role 1). */
function configurationOf(members: readonly Named[]): Buffer {
  const parts = members.flatMap(({ id, address }) => [
    uint64(id),
    Buffer.from(`${address}\0`),
    Buffer.from([1]),
  ]);
  const bytes = Buffer.concat([Buffer.from([1]), uint64(members.length), ...parts]);
  return Buffer.concat([bytes, Buffer.alloc((8 - (bytes.length % 8)) % 8)]);
}

function size32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}
