// The messages with which a client uses a whole cluster through one server. See
// docs/design/front-ends.md.

import { count64, structOf, text, uint64 } from './kinds.ts';
import { extensionSchema } from './table.ts';

/**
 * The values of LEADER's unused word that ask for a `route`. Other servers ignore the word, so the
 * question costs no extra round trip. The upper bytes spell "dqlited".
 */
export const routeQuery = {
  /** Waits for the end of an election, as LEADER does. */
  waiting: 0x64716c69746564_01n,
  immediate: 0x64716c69746564_02n,
} as const;

/** A server's description of the leader and of itself. */
export interface Route {
  /** The leader's id, or 0 if the server knows no leader. */
  readonly id: bigint;
  /** The leader's own address, or an empty string. */
  readonly address: string;
  /** The server's own id. C servers omit it, and cannot relay. */
  readonly self?: bigint;
  /** The name of the server's cluster, or an empty string if that is unknown. */
  readonly cluster: string;
  /** A name that the cluster keeps when `dqlited recover` renames it. */
  readonly lineage?: string;
}

/** The requests are DESCRIBE messages of format 0, and so harmless if a C server ignores the schema. */
const firstSchema = extensionSchema + 48;

export const relayRequestTable = {
  relay: {
    type: 18,
    schemas: [firstSchema],
    doc: 'Sent before OPEN by a client that cannot reach the leader. The response is a `route`, after which the connection leads to that leader.',
    fields: { format: uint64 },
  },
  relayFor: {
    type: 18,
    schemas: [firstSchema + 1],
    doc: 'Sent by the server `relay` to `leader`. The requests that follow come from `client`, and are never relayed again. `proof` says how the relay authenticated the client, such as `certificate`, `password` or `token`.',
    fields: {
      format: uint64,
      cluster: text,
      relay: uint64,
      leader: uint64,
      client: structOf({ address: text, name: text, proof: text, grant: text, usesTls: count64 }),
      isPythonDriver: count64,
    },
  },
  endRelay: {
    type: 18,
    schemas: [firstSchema + 2],
    doc: 'Inserted into a relayed session by a relay that is shutting down. It has no response. The leader rolls back the open transaction, and rejects all later requests with error 10250.',
    fields: { format: uint64 },
  },
  describeMember: {
    type: 18,
    schemas: [firstSchema + 3],
    doc: 'Asks the leader to send DESCRIBE to the member `id`, and to return the response.',
    fields: { format: uint64, id: uint64 },
  },
  weighMember: {
    type: 18,
    schemas: [firstSchema + 4],
    doc: 'Asks the leader to send WEIGHT to the member `id`.',
    fields: { format: uint64, id: uint64, weight: uint64 },
  },
  inquireMember: {
    type: 18,
    schemas: [firstSchema + 5],
    doc: 'Asks any server to send INQUIRE to the member `id`, and to return the response.',
    fields: { format: uint64, id: uint64 },
  },
  clusterName: {
    type: 18,
    schemas: [firstSchema + 6],
    doc: 'Asks for the name of the cluster, before the client sends its credentials. The response is a `route` with only `cluster` and `lineage`.',
    fields: { format: uint64 },
  },
} as const;

export const relayResponseTable = {
  route: {
    type: 1,
    schemas: [extensionSchema + 1],
    doc: "Like `server`, but gives the leader's own address even under `--client-address`. `self` is the responding server's id. `cluster` is its cluster's name, or empty. `lineage` is a second name for the cluster, which `dqlited recover` does not change.",
    fields: { id: uint64, address: text, self: uint64, cluster: text, lineage: text },
  },
} as const;
