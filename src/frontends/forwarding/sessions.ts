import { FollowerSessions } from './follower-sessions.ts';
import { ForeignKeyRequests } from './foreign-key-requests.ts';
import { LeaderSessions } from './leader-sessions.ts';
import type { Links } from './links.ts';

/** The pools from which each `ClientSession` of a front end borrows. */
export interface Sessions {
  readonly leader: LeaderSessions;
  /** Serves the reads of clients that have no session on the leader. */
  readonly follower: FollowerSessions;
  readonly foreignKeyRequests: ForeignKeyRequests;
  readonly maxStatementBytes: number;
}

/** Creates the session pools of one front end. */
export function createSessions(links: Links, maxStatementBytes: number): Sessions {
  return {
    leader: new LeaderSessions(links),
    follower: new FollowerSessions(links),
    foreignKeyRequests: new ForeignKeyRequests(),
    maxStatementBytes,
  };
}
