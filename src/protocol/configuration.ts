import { assert } from '../base/assert.ts';
import { WireError } from '../base/errors.ts';
import type { ServerId } from '../base/ids.ts';
import type { Configuration, Server } from './log.ts';
import { raftRoleNumber, roleOfRaft } from './roles.ts';
import { padded } from './words.ts';

/**
 * The encoding of a configuration (docs/wire-protocol.md, "Configurations"):
 *
 * - the version, which is 1 (one byte)
 * - the number of servers (eight bytes)
 * - for each server: its id (eight bytes), NUL-terminated address and role (one byte)
 * - padding to a word boundary, written as zeros and ignored on read
 *
 * This is the only structure in the protocol whose fields are not word-aligned.
 */
const version = 1;
const headBytes = 9;
const idBytes = 8;
/** The address's NUL terminator plus the role byte. */
const trailerBytes = 2;

/** Encodes a configuration, which must have at least one server. */
export function encodeConfiguration({ servers }: Configuration): Buffer {
  assert(servers.length > 0, 'a configuration has at least one server');
  const addresses = servers.map(({ address }) => Buffer.from(address, 'utf8'));
  let size = headBytes;
  for (const address of addresses) size += idBytes + address.length + trailerBytes;
  const bytes = Buffer.alloc(padded(size));
  bytes[0] = version;
  bytes.writeBigUInt64LE(BigInt(servers.length), 1);
  let at = headBytes;
  for (const [i, { id, role }] of servers.entries()) {
    at = bytes.writeBigUInt64LE(id, at);
    const address = addresses[i];
    if (address !== undefined) at += address.copy(bytes, at);
    bytes[at + 1] = raftRoleNumber(role);
    at += trailerBytes;
  }
  return bytes;
}

/**
 * Decodes a configuration.
 * @throws WireError if the data is malformed, lists no servers, or repeats an id or address
 */
export function decodeConfiguration(data: Uint8Array): Configuration {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
  if (bytes.length < headBytes) throw incomplete();
  if (bytes[0] !== version) throw new WireError(`unknown configuration version ${bytes[0]}`);
  const count = bytes.readBigUInt64LE(1);
  if (count === 0n) throw new WireError('the configuration has no servers');
  const servers: Server[] = [];
  const ids = new Set<bigint>();
  const addresses = new Set<string>();
  let at = headBytes;
  for (let i = 0n; i < count; i++) {
    const { server, end } = readServer(bytes, at);
    if (ids.has(server.id)) throw new WireError(`two servers have the id ${server.id}`);
    if (addresses.has(server.address)) throw new WireError('two servers have the same address');
    ids.add(server.id);
    addresses.add(server.address);
    servers.push(server);
    at = end;
  }
  return { servers };
}

function readServer(bytes: Buffer, at: number): { server: Server; end: number } {
  if (bytes.length - at < idBytes + trailerBytes) throw incomplete();
  const id = bytes.readBigUInt64LE(at);
  if (id === 0n) throw new WireError('a server has the id 0');
  const addressAt = at + idBytes;
  const addressEnd = bytes.indexOf(0, addressAt);
  const roleNumber = addressEnd < 0 ? undefined : bytes[addressEnd + 1];
  if (roleNumber === undefined) throw incomplete();
  const role = roleOfRaft(roleNumber);
  if (role === undefined) throw new WireError(`a server has the unknown role ${roleNumber}`);
  const address = bytes.toString('utf8', addressAt, addressEnd);
  return { server: { id: id as ServerId, address, role }, end: addressEnd + trailerBytes };
}

function incomplete(): WireError {
  return new WireError('the configuration is incomplete');
}
