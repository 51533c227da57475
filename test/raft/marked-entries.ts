import { encodeConfiguration } from '../../src/protocol/configuration.ts';
import type { StateFormat } from '../../src/raft/state-format.ts';
import type { Entry, Role, SnapshotMeta } from '../../src/raft/types.ts';
import { index, members, term } from './cluster.ts';

export type Roles = Readonly<Record<number, Role>>;

export const threeVoters: Roles = { 1: 'voter', 2: 'voter', 3: 'voter' };
export const fiveVoters: Roles = { ...threeVoters, 4: 'voter', 5: 'voter' };

const markOf = ({ data, type }: Entry, at: number) => (type === 'command' ? data[at] : 0);

/** A format that reads the properties of a command from the marks that `command` puts in it. */
export const markedFormat: StateFormat = {
  emptySnapshot: new Uint8Array(),
  extensionOf: (entry) => markOf(entry, 0),
  weightOf: (entry) => markOf(entry, 1) || entry.data.length,
  createGate() {
    const gate = {
      isOpen: true,
      applied(entry: Entry) {
        gate.isOpen = markOf(entry, 2) === 0;
      },
      restored() {
        gate.isOpen = true;
      },
    };
    return gate;
  },
};

/** Builds a command. No snapshot can be taken right after one that `isPartial`. */
export function command(at: number, inTerm: number, marks = {}): Entry {
  const { bytes = 8, extension = 0, weight = 0, isPartial = false } = marks;
  const data = Buffer.alloc(bytes);
  data.set([extension, weight, Number(isPartial)]);
  return { index: index(at), term: term(inTerm), type: 'command', data };
}

/** Builds consecutive commands of 8 bytes with these terms. */
export function commands(from: number, ...terms: number[]): Entry[] {
  return terms.map((inTerm, offset) => command(from + offset, inTerm));
}

export function change(at: number, inTerm: number, roles = threeVoters): Entry {
  return { ...command(at, inTerm), type: 'change', data: encodeConfiguration(members(roles)) };
}

export function metaAt(at: number, inTerm: number, roles = threeVoters): SnapshotMeta {
  const configuration = members(roles);
  return { index: index(at), term: term(inTerm), configuration, configurationIndex: index(1) };
}

/** Builds an entry of term 1: a configuration if `roles` is given, and otherwise a command. */
export function entryAt(at: number, roles?: Roles): Entry {
  return roles ? change(at, 1, roles) : command(at, 1);
}
