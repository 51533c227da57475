import { WireError } from '../base/errors.ts';
import type { Kind } from './kinds.ts';
import type { Role } from './log.ts';

/**
 * The numeric role codes. The client protocol uses different codes from the Raft protocol and the
 * on-disk formats. All code outside this file refers to roles by name.
 */
const roleNumbers: { readonly [role in Role]: { readonly client: number; readonly raft: number } } =
  {
    voter: { client: 0, raft: 1 },
    standby: { client: 1, raft: 0 },
    spare: { client: 2, raft: 2 },
  };

const roles = Object.keys(roleNumbers) as Role[];

/** Returns the role for a client protocol code, or undefined if the code is unknown. */
export function roleOfClient(value: bigint): Role | undefined {
  return roles.find((role) => BigInt(roleNumbers[role].client) === value);
}

/** Returns a role's code in the client protocol. */
export function clientRoleNumber(role: Role): number {
  return roleNumbers[role].client;
}

/**
 * Returns the role for a code in a peer message or on disk, or undefined if the code is unknown.
 */
export function roleOfRaft(value: number): Role | undefined {
  return roles.find((role) => roleNumbers[role].raft === value);
}

/** Returns a role's code in peer messages and on disk. */
export function raftRoleNumber(role: Role): number {
  return roleNumbers[role].raft;
}

/** The encoding of a role in a response to a client. */
export const clientRole: Kind<Role> = {
  name: 'uint64',
  write(to, value) {
    const at = to.take(8);
    to.bytes.writeBigUInt64LE(BigInt(clientRoleNumber(value)), at);
  },
  read(from) {
    const value = from.bytes.readBigUInt64LE(from.take(8));
    const role = roleOfClient(value);
    if (role === undefined) throw new WireError(`no role has the number ${value}`);
    return role;
  },
  sample: (random) => roles[random.int(0, roles.length - 1)] ?? 'voter',
};

/** Renders the role codes as a Markdown table for docs/wire-protocol.md. */
export function describeRoles(): string {
  const lines = roles.map((role) => {
    const { client, raft } = roleNumbers[role];
    return `| ${role} | ${client} | ${raft} |`;
  });
  return ['| role | for clients | between servers |', '|---|---|---|', ...lines].join('\n');
}
