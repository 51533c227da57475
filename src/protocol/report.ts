import { WireError } from '../base/errors.ts';
import type { ServerId } from '../base/ids.ts';
import type { Role, Server } from './log.ts';

/** A server, as other servers reach it. */
export interface ServerName {
  readonly id: ServerId;
  readonly address: string;
}

/** The beginning of a cluster: its name, and the members that found it together. No other cluster has the same name. */
export interface Founding {
  readonly cluster: string;
  readonly founders: readonly Server[];
  /** The archive that this cluster continues after `dqlited recover`. Absent: it has its own. */
  readonly archive?: string;
}

/**
 * How many formats of log entries this version knows beyond those of C servers. A leader uses format n when all members know it.
 *
 * 1: transactions in parts
 */
export const knownFormats = 1;

/** The newest format of archives that this version can continue. A cluster begins it when all members can. */
export const knownArchiveFormat = 2;

/**
 * What a server tells other servers about itself. It travels as JSON, so that a later version can add fields: a server
 * ignores fields that it does not know.
 *
 * `empty`: the server has no data, and waits until it is in a cluster. `founding`: it is about to be a
 * member. `member`: it has a log, or it has been told to join a cluster.
 */
export interface Report {
  readonly version: string;
  readonly id: ServerId;
  readonly address: string;
  readonly state: 'empty' | 'founding' | 'member';
  /** The name of its cluster. Undefined while it has none, and for clusters that C servers or older versions have founded. */
  readonly cluster?: string | undefined;
  /** How its cluster began, if this server knows. */
  readonly founding?: Founding | undefined;
  /** The leader that it knows. */
  readonly leader?: ServerName | undefined;
  /** The value of --cluster, sorted. */
  readonly list?: readonly string[] | undefined;
  /** Whether it was started with --new-cluster. */
  readonly newCluster?: boolean | undefined;
  /** Whether it was started with --witness. */
  readonly isWitness?: boolean | undefined;
  /** More about a member, for `dqlited status`. */
  readonly member?: MemberReport | undefined;
  /** See `knownFormats`. Undefined: an older version. */
  readonly formats?: number | undefined;
  /** See `knownArchiveFormat`. Undefined: a version that knows only format 1. */
  readonly archiveFormat?: number | undefined;
  /** Why it does not take part in the founding that the question proposed. */
  readonly refuses?: string | undefined;
}

/** What a member tells about its place in the cluster. */
export interface MemberReport {
  /** The state of Raft: `leader`, `follower` and so on. */
  readonly state: string;
  /** The addresses of the servers to which it could not connect the last time. */
  readonly unreachable: readonly string[];
  /** How many committed entries of its leader it has not got yet. Undefined: it follows nobody, or an older version. */
  readonly lag?: number | undefined;
  /** The newest fingerprint of its databases. Undefined: it has none yet, or an older version. */
  readonly fingerprint?: Fingerprint | undefined;
  /** Its data directory has files that differed from those of the cluster. */
  readonly hasSetAside?: boolean | undefined;
  /** What is wrong with it. Undefined: a release before 0.3.0. */
  readonly conditions?: readonly ReportedCondition[] | undefined;
  /** The settings that should be the same on all members, by their flags. */
  readonly settings?: { readonly [flag: string]: string } | undefined;
}

/** See src/operations/observe/condition-table.ts. */
export interface ReportedCondition {
  readonly name: string;
  readonly severity: 'critical' | 'warning';
  readonly cause: string;
  readonly next: string;
}

/** Fingerprints are taken after an entry whose index is a multiple of this. So all servers take them after the same one. */
export const fingerprintStep = 256;

/** What the databases of a server were after an entry of the log. All servers must have the same. */
export interface Fingerprint {
  readonly index: number;
  readonly sum: string;
}

const roles: readonly Role[] = ['voter', 'standby', 'spare'];

/** Writes a report, or a founding, as JSON. Ids are written as text, because JSON has no 64-bit integers. */
export function toWireJson(value: Report | Founding): string {
  return JSON.stringify(value, (_, field) => (typeof field === 'bigint' ? String(field) : field));
}

/** Reads what `toWireJson` has written. @throws WireError */
export function readReport(text: string): Report {
  const found = parseObject(text);
  const { state } = found;
  if (state !== 'empty' && state !== 'founding' && state !== 'member') throw malformed('state');
  return {
    ...nameOf(found),
    state,
    version: optionalText(found.version) ?? '',
    cluster: optionalText(found.cluster),
    founding: found.founding === undefined ? undefined : foundingOf(found.founding),
    leader: found.leader === undefined ? undefined : nameOf(found.leader),
    list: found.list === undefined ? undefined : arrayOf(found.list).map(textOf),
    newCluster: found.newCluster === true,
    ...(found.isWitness === true && { isWitness: true }),
    formats: typeof found.formats === 'number' ? found.formats : undefined,
    archiveFormat: typeof found.archiveFormat === 'number' ? found.archiveFormat : undefined,
    refuses: optionalText(found.refuses),
    member: found.member === undefined ? undefined : memberReportOf(found.member),
  };
}

function memberReportOf(value: unknown): MemberReport {
  const { conditions, fingerprint, hasSetAside, lag, settings, state, unreachable } =
    objectOf(value);
  return {
    state: textOf(state),
    unreachable: arrayOf(unreachable).map(textOf),
    ...(typeof lag === 'number' && { lag }),
    fingerprint: fingerprint === undefined ? undefined : fingerprintOf(fingerprint),
    ...(hasSetAside === true && { hasSetAside }),
    ...(conditions !== undefined && { conditions: arrayOf(conditions).map(conditionOf) }),
    ...(settings !== undefined && { settings: textsOf(settings) }),
  };
}

function conditionOf(value: unknown): ReportedCondition {
  const { cause, name, next, severity } = objectOf(value);
  return {
    name: textOf(name),
    severity: severity === 'critical' ? severity : 'warning',
    cause: textOf(cause),
    next: textOf(next),
  };
}

function textsOf(value: unknown): { readonly [name: string]: string } {
  const entries = Object.entries(objectOf(value));
  return Object.fromEntries(entries.map(([name, text]) => [name, textOf(text)]));
}

function fingerprintOf(value: unknown): Fingerprint {
  const { index, sum } = objectOf(value);
  if (typeof index !== 'number') throw malformed('fingerprint');
  return { index, sum: textOf(sum) };
}

/** Reads what `toWireJson` has written. @throws WireError */
export function readFounding(text: string): Founding {
  return foundingOf(parseObject(text));
}

function foundingOf(value: unknown): Founding {
  const { archive, cluster, founders } = objectOf(value);
  // It becomes the name of a folder.
  if (archive !== undefined && !/^\w+$/.test(textOf(archive))) throw malformed('archive');
  return {
    cluster: textOf(cluster),
    founders: arrayOf(founders).map(founderOf),
    ...(typeof archive === 'string' && { archive }),
  };
}

/** The folder in which a cluster keeps its archive. Clusters founded by C servers have no name. */
export function archiveNameOf(founding: Founding | undefined): string {
  return founding?.archive ?? founding?.cluster ?? 'unnamed';
}

function founderOf(value: unknown): Server {
  const role = roles.find((one) => one === objectOf(value).role);
  if (role === undefined) throw malformed('role');
  return { ...nameOf(value), role };
}

function nameOf(value: unknown): ServerName {
  const { id, address } = objectOf(value);
  if (typeof id !== 'string' || !/^\d{1,20}$/.test(id)) throw malformed('id');
  return { id: BigInt(id) as ServerId, address: textOf(address) };
}

function parseObject(text: string): Record<string, unknown> {
  try {
    return objectOf(JSON.parse(text));
  } catch {
    throw malformed('JSON');
  }
}

function objectOf(value: unknown): Record<string, unknown> {
  if (typeof value !== 'object' || value === null) throw malformed('object');
  return value as Record<string, unknown>;
}

function arrayOf(value: unknown): readonly unknown[] {
  if (!Array.isArray(value)) throw malformed('list');
  return value;
}

function textOf(value: unknown): string {
  if (typeof value !== 'string') throw malformed('text');
  return value;
}

function optionalText(value: unknown): string | undefined {
  return value === undefined ? undefined : textOf(value);
}

function malformed(what: string): WireError {
  return new WireError(`a report of another server has no valid ${what}`);
}
