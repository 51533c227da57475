import { encodeConfiguration } from '../../../../src/protocol/configuration.ts';
import type { Milestones } from '../../../../src/protocol/milestones.ts';
import type { Entry, EntryName, Server, ServerId, Vote } from '../../../../src/raft/types.ts';
import type { MilestoneRecord } from '../../../../src/storage/directory/milestone-file.ts';

/** The durable contents of a data directory. No value is modified in place, so a copy is shallow. */
export interface Directory {
  readonly cluster: string;
  readonly id: ServerId;
  address: string;
  vote: Vote;
  entries: readonly Entry[];
  members: readonly Server[];
  isJoining: boolean;
  record: MilestoneRecord | undefined;
  /** The commit note and the milestones after it, which a power cut may lose. */
  note: EntryName | undefined;
  trailer: Milestones | undefined;
  original: string | undefined;
  /** The term of the leader for which the log was set aside. */
  minLastTerm: number | undefined;
  /** For the checker: the last entry that this directory holds from each run of its server. */
  past: Readonly<Record<number, number>>;
  /** For the checker: whether another directory of this id may have done things that this one lacks. */
  isBehind: boolean;
  wasEverBehind: boolean;
}

/** Returns the directory of a founder. */
export function foundedDirectory(cluster: string, self: Server, members: Server[]): Directory {
  const data = encodeConfiguration({ servers: members });
  return {
    cluster,
    id: self.id,
    address: self.address,
    vote: { term: 1, votedFor: undefined },
    entries: [{ index: 1, term: 1, type: 'change', data }],
    members,
    isJoining: false,
    record: undefined,
    note: undefined,
    trailer: undefined,
    original: undefined,
    minLastTerm: undefined,
    past: {},
    isBehind: false,
    wasEverBehind: false,
  };
}

export function copyOf(directory: Directory): Directory {
  return { ...directory, isBehind: true, wasEverBehind: true };
}
