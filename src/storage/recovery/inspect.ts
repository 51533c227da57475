import { UsageError } from '../../base/errors.ts';
import type { Index, ServerId, Term } from '../../base/ids.ts';
import type { Configuration, EntryName, Server } from '../../protocol/log.ts';
import type { Vote } from '../../raft/types.ts';
import { checkCheckpoint } from '../checkpoint/check-checkpoint.ts';
import { type Identity, readCluster, readIdentity } from '../directory/app-files.ts';
import { directoryUser } from '../directory/directory-lock.ts';
import { readLogNotes } from '../directory/log-notes.ts';
import type { Disk } from '../disk/disk.ts';
import { isReadError } from '../disk/read-errors.ts';
import type { Finding } from './findings.ts';
import { errorIn, firstIndex, scan } from './scan.ts';
import type { SnapshotReport } from './scan-snapshots.ts';
import type { SegmentReport } from './segment-scan.ts';
import { findStaleSegments } from './stale-segments.ts';
import { newestConfiguration, reachVerdict, type Verdict } from './verdict.ts';

/** A truncated checkpoint can have millions of damaged pages. */
export const maxListedDamages = 10;

/** Describes a data directory's contents and any problems with them. */
export interface DirectoryReport {
  readonly directory: string;
  /**
   * The process that is using the directory, if any. In that case, the files may have changed while
   * they were being read.
   */
  readonly inUseBy: string | undefined;
  readonly identity: Identity | undefined;
  /** The current Raft term, or undefined if the files that store it are corrupt. */
  readonly term: Term | undefined;
  readonly votedFor: ServerId | undefined;
  readonly firstIndex: Index | undefined;
  readonly lastIndex: Index;
  readonly lastTerm: Term | undefined;
  /**
   * The latest configuration in the log or snapshot, committed or not, and the index of its entry.
   */
  readonly configuration: { readonly index: Index; readonly value: Configuration } | undefined;
  /** The log's segment files, sorted by name. */
  readonly segments: readonly SegmentReport[];
  /** The snapshots, newest first. */
  readonly snapshots: readonly SnapshotReport[];
  /** The checkpoint's last entry, or undefined if the checkpoint is missing or unusable. */
  readonly checkpoint: EntryName | undefined;
  readonly findings: readonly Finding[];
  /** Whether a server can start on this directory without `--auto-recovery`. */
  readonly startable: boolean;
  /** The acknowledged data that these files lack, and that no leader will send again. */
  readonly losses: readonly string[];
  /** Whether this server is the only voter. */
  readonly isAlone: boolean;
  /** Whether the other files prove that the ID in info.yaml is damaged. */
  readonly hasWrongId: boolean;
  /** Describes the entries that the log once had at its end. */
  readonly missingEnd: string | undefined;
}

/**
 * Reads and verifies every file in a dqlited or C dqlite data directory, without modifying
 * anything.
 * @param knownEnd see `LogContext`
 */
export async function inspectDirectory(
  disk: Disk,
  directory: string,
  knownEnd?: EntryName,
): Promise<DirectoryReport> {
  const malformed: Finding[] = [];
  const identity = await parsedOrFinding(readIdentity, directory, malformed);
  const members = (await parsedOrFinding(readCluster, directory, [])) ?? [];
  // The address still identifies this server if its ID is damaged.
  const hasOtherVoters = members.some(
    ({ address, id, role }) =>
      role === 'voter' && identity && id !== identity.id && address !== identity.address,
  );
  // Read the notes first, so that those of a running server are not ahead of the scan.
  const notes = await readLogNotes(disk, directory, { knownEnd, isAlone: !hasOtherVoters });
  const names = await disk.list(directory);
  const stale = await findStaleSegments({ disk, directory, names, notes });
  const options = { disk, directory, trailingEntries: undefined, allSnapshots: true, stale };
  const whole = await scan(options);
  const { damagedPages, damages, generation } = await checkCheckpoint(disk, directory);
  const checkpoint = generation?.meta;
  const verdict = await reachVerdict({
    directory,
    names,
    notes,
    hasOtherVoters,
    checkpoint,
    damagedPages,
    scanFrom: async (from) => (from ? scan({ ...options, checkpoint: from }) : whole),
  });
  const { found, isAlone, lostPages, missingEnd } = verdict;
  const { log, metadata } = found;
  const findings = [...found.findings, ...lossFindings(directory, verdict), ...malformed];
  const unneeded =
    errorIn(found) || lostPages ? 'See the other findings' : 'The other files hold the same data';
  // A start does not read everything that is checked here.
  for (const { offset, path, what } of [
    ...whole.findings.filter(({ severity }) => severity !== 'note'),
    ...damages.slice(0, maxListedDamages),
  ]) {
    if (found.findings.some((one) => one.path === path)) continue;
    findings.push({ severity: 'warning', path, offset, what, nextStep: unneeded });
  }
  const configuration = newestConfiguration(found);
  // Damage to a snapshot can hide the log's configuration until a rebuild restores it.
  const listed = configuration?.value ?? { servers: members };
  const evidence = { votedFor: metadata?.vote.votedFor, members };
  const ofIdentity = identity ? identityFindings(directory, identity, listed, evidence) : [];
  findings.push(...ofIdentity);
  return {
    directory,
    inUseBy: await directoryUser(directory),
    identity,
    term: metadata?.vote.term,
    votedFor: metadata?.vote.votedFor,
    firstIndex: firstIndex(log),
    lastIndex: (log.next - 1) as Index,
    lastTerm: log.lastTerm ?? found.snapshot?.term,
    configuration,
    segments: [...whole.log.segments].sort((a, b) => (a.name < b.name ? -1 : 1)),
    snapshots: found.snapshots,
    checkpoint: checkpoint && { index: checkpoint.index, term: checkpoint.term },
    findings,
    startable: errorIn({ findings }) === undefined,
    losses: [missingEnd, lostPages].flatMap((what) => (isAlone && what ? [what] : [])),
    isAlone,
    hasWrongId: errorIn({ findings: ofIdentity }) !== undefined,
    missingEnd,
  };
}

function lossFindings(path: string, { found, isAlone, lostPages, missingEnd }: Verdict): Finding[] {
  if (errorIn(found)) return [];
  const alone =
    'ACKNOWLEDGED DATA IS LOST, unless the archive (--backup-to) has it. The server then starts without it, and reports the loss until you accept it';
  const losses = [
    [missingEnd, 'The server fetches the entries from a leader, and does not vote until then'],
    [lostPages, 'The server fetches the data from the other members'],
  ] as const;
  return losses.flatMap(([what, asMember]): Finding[] => {
    const nextStep = isAlone ? alone : asMember;
    return what === undefined
      ? []
      : [{ severity: 'warning', path, offset: undefined, what, nextStep }];
  });
}

/** Reads one of the directory's text files, and adds an error to `findings` if it is malformed. */
export async function parsedOrFinding<Content>(
  read: (directory: string) => Promise<Content | undefined>,
  directory: string,
  findings: Finding[],
): Promise<Content | undefined> {
  try {
    return await read(directory);
  } catch (error) {
    if (!(error instanceof UsageError || isReadError(error))) throw error;
    const [what = '', nextStep = ''] = (error as Error).message.split(': ');
    findings.push({ severity: 'error', path: directory, offset: undefined, what, nextStep });
    return undefined;
  }
}

/** info.yaml has no checksum, so damage to it shows only as a disagreement with the log. */
export function identityFindings(
  directory: string,
  { address, id }: Identity,
  { servers }: Configuration,
  { members, votedFor }: Pick<Vote, 'votedFor'> & { readonly members: readonly Server[] },
): Finding[] {
  const warning = { severity: 'warning', path: directory, offset: undefined } as const;
  const own = servers.find((server) => server.id === id);
  // A member of a larger cluster may be moving to a new address.
  if (own !== undefined && own.address !== address && servers.length === 1) {
    const what = `this server has the address ${address}, but its log lists it at ${own.address}`;
    const nextStep = `Correct the address in info.yaml, or a start with --address ${own.address} is refused`;
    return [{ ...warning, what, nextStep }];
  }
  const listed = servers.find((server) => server.address === address);
  if (listed === undefined || own !== undefined) return [];
  const what = `this server has id ${id}, but its log lists server ${listed.id} at ${address}`;
  // A replacement receives its predecessor's log, but cannot have voted for its predecessor, nor
  // have joined a cluster that had no other member.
  if (votedFor === listed.id || (members.length === 1 && members[0]?.id === listed.id)) {
    const nextStep = `info.yaml is damaged: correct its ID to ${listed.id}`;
    return [{ ...warning, severity: 'error', what, nextStep }];
  }
  const nextStep = 'Unless this server is still replacing that one, correct the ID in info.yaml';
  return [{ ...warning, what, nextStep }];
}
