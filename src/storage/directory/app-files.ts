import { readFile, rename, rm, stat, unlink } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { parse, stringify } from 'yaml';
import { UsageError } from '../../base/errors.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Role, Server } from '../../protocol/log.ts';
import { type Founding, readFounding, toWireJson } from '../../protocol/report.ts';
import { writeWhole } from '../disk/disk.ts';
import { NodeDisk, touch } from '../disk/node-disk.ts';

/**
 * Reads and writes the files that go-dqlite's app package keeps next to the log:
 *
 *   info.yaml      this server's { ID, Address, Role }; Role is always 0
 *   cluster.yaml   a list of { ID, Address, Role }, one for each known member
 *   join           an empty marker: this server is waiting to be added to a cluster
 *
 * dqlited adds these files:
 *
 *   founding.json  the cluster's name, and how it was bootstrapped
 *   renew          the id of a server whose databases have diverged, and will be fetched from
 *                  the other members at its next startup
 *
 * info.yaml exists if and only if cluster.yaml does. go-dqlite writes ID 0 for members whose id it
 * does not know yet. The C program dqlite_server instead keeps a file called server-info, whose
 * lines are "v1", the address and the id. This module reads that file but never writes it.
 */

/** A server's id, and the address at which the other members reach it. */
export interface Identity {
  readonly id: ServerId;
  readonly address: string;
}

const infoName = 'info.yaml';
const clusterName = 'cluster.yaml';
const joinName = 'join';
const foundingName = 'founding.json';
const renewName = 'renew';
const serverInfoName = 'server-info';

/** The files that record which server and cluster a directory belongs to. */
export const identityNames: readonly string[] = [
  foundingName,
  clusterName,
  serverInfoName,
  infoName,
];

/**
 * The server roles. A role's position in this array is its numeric code in info.yaml, cluster.yaml
 * and the client protocol. The Raft log uses different codes.
 */
const roles: readonly Role[] = ['voter', 'standby', 'spare'];

/**
 * Returns the identity of the server that owns this directory, or undefined if no file records it.
 *
 * @throws UsageError if a file exists but cannot be parsed
 */
export async function readIdentity(directory: string): Promise<Identity | undefined> {
  const path = join(directory, infoName);
  const info = await readOptional(path);
  if (info !== undefined) {
    const { id, address } = memberOf(path, parseYaml(path, info));
    return { id, address };
  }
  const lines = (await readOptional(join(directory, serverInfoName)))?.split('\n');
  if (lines === undefined) return undefined;
  const [version, address, id] = lines;
  if (version !== 'v1' || !address || !/^\d+$/.test(id ?? '')) {
    throw misread(join(directory, serverInfoName));
  }
  return { address, id: BigInt(id ?? 0) as ServerId };
}

/**
 * Returns the members listed in cluster.yaml, or undefined if the file does not exist.
 *
 * @throws UsageError if the file cannot be parsed
 */
export async function readCluster(directory: string): Promise<readonly Server[] | undefined> {
  const text = await readOptional(join(directory, clusterName));
  if (text === undefined) return undefined;
  const path = join(directory, clusterName);
  const list: unknown = parseYaml(path, text) ?? [];
  if (!Array.isArray(list)) throw misread(path);
  return list.map((item) => memberOf(path, item));
}

/**
 * Writes info.yaml, first creating cluster.yaml if it is missing, because go-dqlite expects both
 * files or neither.
 */
export async function writeIdentity(directory: string, identity: Identity): Promise<void> {
  const self: Server = { ...identity, role: 'voter' };
  if ((await readOptional(join(directory, clusterName))) === undefined) {
    await writeCluster(directory, [self]);
  }
  await replace(join(directory, infoName), stringify(itemOf(self)));
}

/**
 * Removes the files that tie the directory to a server and cluster. info.yaml is removed last, so
 * that an interrupted call can be retried.
 */
export async function removeIdentity(directory: string): Promise<void> {
  for (const name of identityNames) {
    await unlink(join(directory, name)).catch(ignoreMissing);
  }
}

/** Replaces cluster.yaml. */
export async function writeCluster(directory: string, servers: readonly Server[]): Promise<void> {
  await replace(join(directory, clusterName), stringify(servers.map(itemOf)));
}

/**
 * Reads founding.json, which records the cluster's name and how it was bootstrapped. Returns
 * undefined if this server does not belong to a cluster yet, or if the cluster was bootstrapped by
 * C dqlite or an older dqlited release, which do not write the file.
 */
export async function readFoundingFile(directory: string): Promise<Founding | undefined> {
  const path = join(directory, foundingName);
  const text = await readOptional(path);
  try {
    return text === undefined ? undefined : readFounding(text);
  } catch {
    throw new MalformedFileError(`${path} cannot be parsed: correct it, or remove it`);
  }
}

/** Replaces founding.json. */
export async function writeFoundingFile(directory: string, founding: Founding): Promise<void> {
  await replace(join(directory, foundingName), `${toWireJson(founding)}\n`);
}

/** Returns whether this server is waiting to be added to a cluster. */
export function isJoining(directory: string): Promise<boolean> {
  return exists(join(directory, joinName));
}

/**
 * Reads the marker that `markWrong` leaves when this server's databases have diverged from the
 * other members'. Returns the server id recorded in it, or undefined if there is no marker.
 */
export async function readWrong(directory: string): Promise<string | undefined> {
  return readOptional(join(directory, renewName));
}

/**
 * Writes a marker file recording that the databases of this server, whose id is `id`, have diverged
 * from the other members'. Pass undefined to remove the marker once the diverged databases have
 * been removed.
 */
export async function markWrong(directory: string, id: ServerId | undefined): Promise<void> {
  const path = join(directory, renewName);
  if (id === undefined) await unlink(path).catch(ignoreMissing);
  else await replace(path, String(id));
}

/**
 * Creates or removes the `join` file, which marks a server that is waiting to be added to a
 * cluster.
 */
export async function markJoining(directory: string, joining: boolean): Promise<void> {
  const path = join(directory, joinName);
  if (joining) await touch(path);
  else await unlink(path).catch(ignoreMissing);
}

/** Creates a `join` file that asks only for a new address for the member `id`. */
export function markMoving(directory: string, id: ServerId): Promise<void> {
  return replace(join(directory, joinName), `${id}\n`);
}

/** Returns whether `markMoving` has written the `join` file for the member `id`. */
export async function isMoving(directory: string, id: ServerId): Promise<boolean> {
  return (await readOptional(join(directory, joinName))) === `${id}\n`;
}

async function exists(path: string): Promise<boolean> {
  return stat(path).then(
    () => true,
    () => false,
  );
}

function itemOf({ id, address, role }: Server): Record<string, unknown> {
  return { ID: id, Address: address, Role: roles.indexOf(role) };
}

function memberOf(path: string, value: unknown): Server {
  const { ID, Address, Role } = (value ?? {}) as Record<string, unknown>;
  const role = roles[Number(Role ?? 0)];
  if (typeof ID !== 'bigint' || typeof Address !== 'string' || role === undefined) {
    throw misread(path);
  }
  return { id: ID as ServerId, address: Address, role };
}

function parseYaml(path: string, text: string): unknown {
  try {
    return parse(text, { intAsBigInt: true });
  } catch {
    throw misread(path);
  }
}

/** A text file in the data directory is malformed. */
export class MalformedFileError extends UsageError {}

function misread(path: string): UsageError {
  // The server writes the member list again from its log.
  const more = basename(path) === clusterName ? '' : ' and give --id and --address';
  return new MalformedFileError(`${path} cannot be parsed: correct it, or remove it${more}`);
}

/** Reads a text file, or returns undefined if it does not exist. */
export async function readOptional(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    ignoreMissing(error);
    return undefined;
  }
}

function ignoreMissing(error: unknown): void {
  if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
}

/** Replaces a file atomically, so that a crash leaves either the old or the new contents. */
export async function replace(path: string, content: string | Uint8Array): Promise<void> {
  const temporary = `${path}.tmp`;
  await rm(temporary, { force: true });
  await writeWhole(new NodeDisk(), temporary, Buffer.from(content));
  await rename(temporary, path);
}
