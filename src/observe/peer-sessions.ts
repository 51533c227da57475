import type { UnreachableMember } from '../protocol/statement-statistics.ts';
import type { ClientStatus } from './operations.ts';

/** The clients of the other members. An id is unique only within its `server`, an address. */
export interface PeerSessions {
  readonly sessions: readonly (ClientStatus & { readonly server: string })[];
  readonly unanswered: readonly UnreachableMember[];
}
