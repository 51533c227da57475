import { WireError } from '../base/errors.ts';
import type { Index, ServerId, Term } from '../base/ids.ts';
import type { Role, Server } from './log.ts';
import type { Memory, Milestone, Milestones, MoveRules, Start } from './milestones.ts';

/** The id of a server and the address at which its peers reach it. */
export interface ServerName {
  readonly id: ServerId;
  readonly address: string;
}

/** How a cluster was bootstrapped: its unique name and its initial members. */
export interface Founding {
  readonly cluster: string;
  readonly founders: readonly Server[];
  /**
   * If this cluster was created by `dqlited recover`, the name of the earlier cluster's backup
   * archive, to which this cluster keeps appending. Absent if the cluster has its own archive.
   */
  readonly archive?: string;
}

/** The log entry formats beyond those of C servers. A leader uses one only if all members can. */
export const entryFormats = { parts: 1, deltas: 2 } as const;

/** The newest of the `entryFormats`. A server that knows a format knows all earlier ones. */
export const knownFormats = entryFormats.deltas;

/**
 * A server's description of itself, sent to other servers. It is encoded as JSON and unknown fields
 * are ignored, so later versions can add fields.
 *
 * `state` is one of:
 * - `empty`: the server has no data and is waiting to become part of a cluster.
 * - `founding`: the server is about to become a member.
 * - `member`: the server has a log, or has been instructed to join a cluster.
 */
export interface Report extends MoveRules {
  readonly version: string;
  readonly id: ServerId;
  readonly address: string;
  readonly state: 'empty' | 'founding' | 'member';
  /**
   * The cluster name. Undefined if the server has no cluster yet, or if the cluster was
   * bootstrapped by C servers.
   */
  readonly cluster?: string | undefined;
  /** How the cluster was bootstrapped, if known. */
  readonly founding?: Founding | undefined;
  /** The current leader, if known. */
  readonly leader?: ServerName | undefined;
  /** The value of --cluster, sorted. */
  readonly list?: readonly string[] | undefined;
  /** Whether the server was started with --new-cluster. */
  readonly newCluster?: boolean | undefined;
  /** Whether the server was started with --witness. */
  readonly isWitness?: boolean | undefined;
  /** A random id that changes whenever the server restarts. */
  readonly run?: string | undefined;
  /** Whether the server stays out of its cluster because it runs on a copied data directory. */
  readonly isClone?: boolean | undefined;
  /**
   * Whether the server has been a member, so that a JOIN for it may change its address, but not add
   * it.
   */
  readonly wasMember?: boolean | undefined;
  /** Details about a member, for `dqlited status`. */
  readonly member?: MemberReport | undefined;
  /** The number of additional log entry formats that the server supports (see `knownFormats`). */
  readonly formats?: number | undefined;
  /** Whether the server enforces revocations, `max-size` and `access`. */
  readonly limits?: boolean | undefined;
  /** A leader of 0.9.0 meters usage only if every member reports this. */
  readonly meters?: boolean | undefined;
  /**
   * If the request proposed bootstrapping a new cluster, the server's reason for rejecting that
   * proposal.
   */
  readonly refuses?: string | undefined;
}

/** A member's view of its own status in the cluster. */
export interface MemberReport {
  /** The Raft state, such as `leader` or `follower`. */
  readonly state: string;
  /** The addresses of the peers to which the last connection attempt failed. */
  readonly unreachable: readonly string[];
  /** Why those attempts failed, by address. */
  readonly failures?: { readonly [address: string]: ContactFailure } | undefined;
  /** In a leader's report, the ids of the members that it no longer hears from. */
  readonly silent?: readonly string[] | undefined;
  /**
   * The number of committed entries by which the member trails its leader. Undefined if it is not
   * following a leader.
   */
  readonly lag?: number | undefined;
  /**
   * The latest checksum of the member's databases, which is compared between members to detect
   * divergence. Undefined if the member has not computed one yet.
   */
  readonly fingerprint?: DataFingerprint | undefined;
  /**
   * Whether the data directory holds a log and snapshots that were moved to an `aside-TIME`
   * directory because they diverged from the rest of the cluster.
   */
  readonly hasSetAside?: boolean | undefined;
  /** Explains a move that the member refuses while it has no leader. */
  readonly refusedMove?: string | undefined;
  /** Whether the member withholds its vote because it may have lost state. */
  readonly awaitsAdmission?: boolean | undefined;
  /** Whether the reason is an outdated data directory. */
  readonly isOutdated?: boolean | undefined;
  /** The end of the member's log, and where it is stored. */
  readonly log?: LogReport | undefined;
  /** The member's current health problems. */
  readonly conditions?: readonly ReportedCondition[] | undefined;
  /** Whether the member is certain that it is the only writer of the archive that it sees. */
  readonly writesArchive?: boolean | undefined;
  /**
   * Whether the member has a --backup-to, and the fingerprints of its keys. Undefined until it has
   * opened its archive. Without `erases`, a writer of 0.9.0 would refuse erasures.
   */
  readonly archiving?:
    | { readonly isOn: boolean; readonly keys: readonly string[]; readonly erases?: boolean }
    | undefined;
  /** The settings that should match on all members, keyed by flag. */
  readonly settings?: { readonly [flag: string]: string } | undefined;
  readonly deltas?: DeltaReport | undefined;
  /** The usual latency of recent appends to the member's log. */
  readonly appendMs?: number | undefined;
  /** On the leader, the databases that are limited by their write locks, worst first. */
  readonly contended?: readonly ContendedDatabase[] | undefined;
}

/** The facts with which an operator chooses the server to recover from. */
export interface LogReport {
  readonly directory: string;
  readonly lastIndex: number;
  readonly lastTerm: number;
}

/** Why one server cannot reach another. */
export type ContactFailure = {
  /** `lookup`, `connection`, `certificate`, `clock` or `response`. Later releases may add more. */
  readonly step: string;
  readonly reason: string;
};

/** A database whose writers mostly wait for a lock holder that is waiting for its client. */
export interface ContendedDatabase {
  readonly database: string;
  /** The share of the writers' time that they wait like this. */
  readonly share: number;
  /** The names of the database settings that would help. */
  readonly settings: readonly string[];
}

/** A member's use of page deltas. */
export type DeltaReport = {
  /** The value of --page-deltas. */
  readonly isOn: boolean;
  /** The last entry that the member's newest snapshot or checkpoint covers. */
  readonly snapshotIndex: number;
  /** The index of a delta that does not match the member's pages, or 0 if there is none. */
  readonly mismatchIndex: number;
};

/**
 * A health problem that a server reports, with its cause and the next step for the operator. The
 * possible problems are listed in src/observe/condition-table.ts.
 */
export interface ReportedCondition {
  readonly name: string;
  readonly severity: 'critical' | 'warning';
  readonly cause: string;
  readonly next: string;
}

/**
 * Database checksums (`DataFingerprint`) are computed only at log indexes that are multiples of this,
 * so that they can be compared between servers.
 */
export const dataFingerprintStep = 256;

/** A checksum of a server's databases as of a log index. It must be identical on all servers. */
export interface DataFingerprint {
  readonly index: number;
  readonly sum: string;
}

const roles: readonly Role[] = ['voter', 'standby', 'spare'];

/**
 * Serializes a `Report` or `Founding` as JSON. Ids become strings, because JSON has no 64-bit
 * integers.
 */
export function toWireJson(value: Report | Founding): string {
  return JSON.stringify(value, (_, field) => (typeof field === 'bigint' ? String(field) : field));
}

/**
 * Parses a report serialized by `toWireJson`.
 * @throws WireError
 */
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
    ...(found.run !== undefined && { run: textOf(found.run) }),
    ...(found.isClone === true && { isClone: true }),
    ...(found.wasMember === true && { wasMember: true }),
    ...(found.isPinned === true && { isPinned: true }),
    ...memoryOf(found),
    ...(found.limits === true && { limits: true }),
    ...(found.meters === true && { meters: true }),
    formats: typeof found.formats === 'number' ? found.formats : undefined,
    refuses: optionalText(found.refuses),
    member: found.member === undefined ? undefined : memberReportOf(found.member),
  };
}

function memberReportOf(value: unknown): MemberReport {
  const { conditions, fingerprint, hasSetAside, lag, settings, state, unreachable, writesArchive } =
    objectOf(value);
  const { appendMs, archiving, contended, deltas, failures, refusedMove, silent } = objectOf(value);
  const { log } = objectOf(value);
  return {
    state: textOf(state),
    unreachable: arrayOf(unreachable).map(textOf),
    ...(failures !== undefined && { failures: failuresOf(failures) }),
    ...(silent !== undefined && { silent: arrayOf(silent).map(textOf) }),
    ...(typeof lag === 'number' && { lag }),
    fingerprint: fingerprint === undefined ? undefined : readDataFingerprint(fingerprint),
    ...(writesArchive === true && { writesArchive }),
    ...(archiving !== undefined && { archiving: archivingOf(archiving) }),
    ...(refusedMove !== undefined && { refusedMove: textOf(refusedMove) }),
    ...(hasSetAside === true && { hasSetAside }),
    ...(objectOf(value).awaitsAdmission === true && { awaitsAdmission: true }),
    ...(objectOf(value).isOutdated === true && { isOutdated: true }),
    ...(log !== undefined && { log: logReportOf(log) }),
    ...(conditions !== undefined && { conditions: arrayOf(conditions).map(conditionOf) }),
    ...(settings !== undefined && { settings: textsOf(settings) }),
    ...(deltas !== undefined && { deltas: deltaReportOf(deltas) }),
    ...(typeof appendMs === 'number' && { appendMs }),
    ...(contended !== undefined && { contended: arrayOf(contended).map(contendedOf) }),
  };
}

/** @throws WireError if `text` is not a `Memory` */
export function readMemory(text: string): Memory {
  return memoryOf(parseObject(text));
}

function memoryOf({ committed = {}, lineage, milestones }: Record<string, unknown>): Memory {
  const { index, term } = objectOf(committed);
  const isEntry = Number.isSafeInteger(index) && Number.isSafeInteger(term);
  return {
    ...(isEntry && { committed: { index: index as Index, term: term as Term } }),
    ...(lineage !== undefined && { lineage: arrayOf(lineage).map(startOf) }),
    ...(milestones !== undefined && { milestones: milestonesOf(milestones) }),
  };
}

function milestonesOf(value: unknown): Milestones {
  const entries = Object.entries(objectOf(value));
  return Object.fromEntries(entries.map(([id, milestone]) => [id, milestoneOf(milestone)]));
}

function milestoneOf(value: unknown): Milestone {
  const { index = 0, ...start } = startOf(value);
  return { address: textOf(objectOf(value).address), ...start, index };
}

function startOf(value: unknown): Start {
  const { index, run, starts } = objectOf(value);
  if (typeof starts !== 'number' || !Number.isSafeInteger(starts)) throw malformed('milestone');
  return {
    starts,
    ...(typeof run === 'number' && { run }),
    ...(typeof index === 'number' && { index }),
  };
}

function failuresOf(value: unknown): MemberReport['failures'] {
  const entries = Object.entries(objectOf(value)).map(([address, failure]) => {
    const { reason, step } = objectOf(failure);
    return [address, { step: textOf(step), reason: textOf(reason) }];
  });
  return Object.fromEntries(entries);
}

function archivingOf(value: unknown): MemberReport['archiving'] {
  const { erases, isOn, keys } = objectOf(value);
  return {
    isOn: isOn !== false,
    keys: arrayOf(keys).map(textOf),
    ...(erases === true && { erases }),
  };
}

function contendedOf(value: unknown): ContendedDatabase {
  const { database, settings, share } = objectOf(value);
  if (typeof share !== 'number') throw malformed('share');
  return { database: textOf(database), share, settings: arrayOf(settings).map(textOf) };
}

function logReportOf(value: unknown): LogReport {
  const { directory, lastIndex, lastTerm } = objectOf(value);
  if (typeof lastIndex !== 'number' || typeof lastTerm !== 'number') throw malformed('log');
  return { directory: textOf(directory), lastIndex, lastTerm };
}

function deltaReportOf(value: unknown): DeltaReport {
  const { isOn, mismatchIndex, snapshotIndex } = objectOf(value);
  if (typeof snapshotIndex !== 'number' || typeof mismatchIndex !== 'number') {
    throw malformed('deltas');
  }
  return { isOn: isOn === true, snapshotIndex, mismatchIndex };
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

function readDataFingerprint(value: unknown): DataFingerprint {
  const { index, sum } = objectOf(value);
  if (typeof index !== 'number') throw malformed('fingerprint');
  return { index, sum: textOf(sum) };
}

/**
 * Parses a `Founding` serialized by `toWireJson`.
 * @throws WireError
 */
export function readFounding(text: string): Founding {
  return foundingOf(parseObject(text));
}

function foundingOf(value: unknown): Founding {
  const { archive, cluster, founders } = objectOf(value);
  // Accept only word characters, because the archive name is used as a directory name.
  if (archive !== undefined && !/^\w+$/.test(textOf(archive))) throw malformed('archive');
  return {
    cluster: textOf(cluster),
    founders: arrayOf(founders).map(founderOf),
    ...(typeof archive === 'string' && { archive }),
  };
}

/**
 * Returns the name of a cluster's archive directory. Clusters bootstrapped by C servers are
 * unnamed.
 */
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
