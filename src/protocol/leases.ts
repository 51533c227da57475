// The messages with which `dqlited run --exclusive` leases databases. Like the page requests, they
// are variants of DESCRIBE whose first word is 0. See docs/design/exclusive-leases.md.

import { count64, listOf, nameText, text, uint64 } from './kinds.ts';
import { extensionSchema } from './table.ts';

export const minLeaseMs = 1000;
export const maxLeaseMs = 3_600_000;

/** The limit on the number of databases that all claims name together. */
export const maxClaimedDatabases = 2000;

/** The longest `Claim.name`. */
export const maxClaimNameLength = 200;

/** How often a holder renews its lease, and a standby repeats its claim. */
export const leaseHeartbeatMs = 100;

/** The format of a `renewLease` whose sender knows that its lease is revoked, and is stopping. */
export const whileStoppingFormat = 1n;

/** Returns true for a valid `Claim.id`. */
export function isClaimId(id: string): boolean {
  return /^[0-9a-f]{32}$/.test(id);
}

/** A request for the exclusive right to write to some databases. */
export interface Claim {
  /** Chosen at random, and never used again once its lease has ended. It is the fencing token. */
  readonly id: string;
  /** Tells operators who made the claim, in printable ASCII. */
  readonly name: string;
  readonly durationMs: number;
  readonly databases: readonly string[];
}

/**
 * - `standby`: another claim holds the lease on one of the databases.
 * - `draining`: the lease is granted, but a transaction that began before that is still writing.
 * - `held`: the lease is valid for its duration, counted from when the request was sent.
 * - `revoked`: the holder must stop its program and leave.
 * - `none`: there is no such lease.
 */
export type LeaseState = 'standby' | 'draining' | 'held' | 'revoked' | 'none';

const firstSchema = extensionSchema + 32;

export const leaseRequestTable = {
  claimLease: {
    type: 18,
    schemas: [firstSchema],
    doc: 'Asks for the exclusive right to write to `databases`, or joins the queue for it. The client repeats the request until the state is `held`. `id` is 32 random hexadecimal digits, and `name` describes the client to operators.',
    fields: {
      format: uint64,
      id: text,
      name: text,
      durationMs: count64,
      databases: listOf(nameText),
    },
  },
  renewLease: {
    type: 18,
    schemas: [firstSchema + 1],
    doc: 'Renews a lease. If the state is `held`, the lease is valid for its duration from when the request was sent. Format 1 also renews a `revoked` lease, to give its holder time to stop.',
    fields: { format: uint64, id: text },
  },
  leaveLease: {
    type: 18,
    schemas: [firstSchema + 2],
    doc: 'Gives up a lease, or a place in the queue for it.',
    fields: { format: uint64, id: text },
  },
  leaseOf: {
    type: 18,
    schemas: [firstSchema + 3],
    doc: 'Asks who holds the lease on a database.',
    fields: { format: uint64, filename: nameText },
  },
  revokeLease: {
    type: 18,
    schemas: [firstSchema + 4],
    doc: 'Tells a holder to stop. The lease ends when the holder leaves, or when it expires.',
    fields: { format: uint64, id: text },
  },
  joinLease: {
    type: 18,
    schemas: [firstSchema + 5],
    doc: "Makes this connection's page transactions write under the lease `id`, and only while it lasts. An empty `id` undoes that.",
    fields: { database: uint64, id: text },
  },
} as const;

export const leaseResponseTable = {
  lease: {
    type: 10,
    schemas: [firstSchema],
    doc: 'Answers the lease requests, except JOIN_LEASE. `state` is `standby` (queued), `draining` (granted, but an earlier transaction is still writing), `held`, `revoked` or `none`. `id` and `holder` identify the current holder, or are empty.',
    fields: { state: text, id: text, holder: text },
  },
} as const;
