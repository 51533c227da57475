import { readFile, rename, rm, stat, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import { UsageError } from '../../base/errors.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Role, Server } from '../../protocol/log.ts';
import { type Founding, readFounding, toWireJson } from '../../protocol/report.ts';
import { writeWhole } from '../disk/disk.ts';
import { NodeDisk, touch } from '../disk/node-disk.ts';

/**
 * Reads and writes the files that go-dqlite's app package keeps beside the log:
 *
 *   info.yaml      { ID, Address, Role } of this server; Role is always 0
 *   cluster.yaml   a list of { ID, Address, Role }, one for each member that this server knows
 *   join           an empty file: this server waits until a cluster has added it
 *
 * dqlited also keeps there:
 *
 *   founding.json  the name of the cluster, and how it began
 *   only-tls       an empty file: this server has served with TLS, and must not serve without it by mistake
 *   restored       an empty file: `dqlited restore` has made this directory, whose server needs TLS or --insecure like a new one
 *   renew          an id: the databases of the server with this id are wrong, and its next start gets them from the others
 *
 * info.yaml exists exactly when cluster.yaml exists. go-dqlite writes the ID 0 for members whose id it does not know yet.
 * C's program dqlite_server keeps a file server-info instead, with the lines "v1", address and id: this module reads that
 * file and never writes it.
 */

/** The id of a server and the address under which the other members reach it. */
export interface Identity {
  readonly id: ServerId;
  readonly address: string;
}

const infoName = 'info.yaml';
const clusterName = 'cluster.yaml';
const joinName = 'join';
const foundingName = 'founding.json';
const onlyTlsName = 'only-tls';
const restoredName = 'restored';
const renewName = 'renew';
const serverInfoName = 'server-info';

/** The files that say to which server and cluster a directory belongs. */
export const identityNames: readonly string[] = [
  foundingName,
  clusterName,
  serverInfoName,
  infoName,
];

/** The position of a role is its number in these files and in messages to clients. The log numbers roles differently. */
const roles: readonly Role[] = ['voter', 'standby', 'spare'];

/**
 * The identity of the server that owns this directory; undefined when no file tells it.
 *
 * @throws UsageError when a file exists but cannot be parsed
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
 * The members in cluster.yaml; undefined when the file does not exist.
 *
 * @throws UsageError when the file cannot be parsed
 */
export async function readCluster(directory: string): Promise<readonly Server[] | undefined> {
  const text = await readOptional(join(directory, clusterName));
  if (text === undefined) return undefined;
  const path = join(directory, clusterName);
  const list: unknown = parseYaml(path, text) ?? [];
  if (!Array.isArray(list)) throw misread(path);
  return list.map((item) => memberOf(path, item));
}

/** Writes info.yaml. Writes cluster.yaml first when it does not exist: go-dqlite expects both files or none. */
export async function writeIdentity(directory: string, identity: Identity): Promise<void> {
  const self: Server = { ...identity, role: 'voter' };
  if ((await readOptional(join(directory, clusterName))) === undefined) {
    await writeCluster(directory, [self]);
  }
  await replace(join(directory, infoName), stringify(itemOf(self)));
}

/** Removes what says to which server and cluster the directory belongs. info.yaml goes last, so that this can be repeated. */
export async function removeIdentity(directory: string): Promise<void> {
  for (const name of identityNames) {
    await unlink(join(directory, name)).catch(ignoreMissing);
  }
}

/** Replaces cluster.yaml. */
export async function writeCluster(directory: string, servers: readonly Server[]): Promise<void> {
  await replace(join(directory, clusterName), stringify(servers.map(itemOf)));
}

/** The cluster to which this directory belongs. Undefined: C servers or older versions have founded it, or there is none. */
export async function readFoundingFile(directory: string): Promise<Founding | undefined> {
  const path = join(directory, foundingName);
  const text = await readOptional(path);
  try {
    return text === undefined ? undefined : readFounding(text);
  } catch {
    throw new UsageError(`${path} cannot be understood: correct it, or remove it`);
  }
}

/** Replaces founding.json. */
export async function writeFoundingFile(directory: string, founding: Founding): Promise<void> {
  await replace(join(directory, foundingName), `${toWireJson(founding)}\n`);
}

/** Whether this server waits to be added to a cluster. */
export function isJoining(directory: string): Promise<boolean> {
  return exists(join(directory, joinName));
}

/** Whether this server has served with TLS. */
export function hasServedTls(directory: string): Promise<boolean> {
  return exists(join(directory, onlyTlsName));
}

/** Remembers that this server serves with TLS. */
export function markTls(directory: string): Promise<void> {
  return touch(join(directory, onlyTlsName));
}

/** Whether the data in this directory comes from an archive. */
export function isRestored(directory: string): Promise<boolean> {
  return exists(join(directory, restoredName));
}

/** Remembers that the data in this directory comes from an archive. */
export function markRestored(directory: string): Promise<void> {
  return touch(join(directory, restoredName));
}

/** The id of the server whose databases are wrong, as `markWrong` has written it. */
export async function readWrong(directory: string): Promise<string | undefined> {
  return readOptional(join(directory, renewName));
}

/** Remembers that the databases of this server are wrong. Undefined: they are gone. */
export async function markWrong(directory: string, id: ServerId | undefined): Promise<void> {
  const path = join(directory, renewName);
  if (id === undefined) await unlink(path).catch(ignoreMissing);
  else await replace(path, String(id));
}

/** Records in the file `join` whether this server waits to be added to a cluster. */
export async function markJoining(directory: string, joining: boolean): Promise<void> {
  const path = join(directory, joinName);
  if (joining) await touch(path);
  else await unlink(path).catch(ignoreMissing);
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

function misread(path: string): UsageError {
  return new UsageError(
    `${path} cannot be understood: correct it, or remove it and give --id and --address`,
  );
}

/** The text of a file. Undefined: there is no such file. */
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

/** Replaces a file in one step: after a crash either the old or the new content is there. */
export async function replace(path: string, content: string | Uint8Array): Promise<void> {
  const temporary = `${path}.tmp`;
  await rm(temporary, { force: true });
  await writeWhole(new NodeDisk(), temporary, Buffer.from(content));
  await rename(temporary, path);
}
