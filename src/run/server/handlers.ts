import type { Handlers } from '../../gateway/requests/handlers.ts';
import * as leases from './lease-requests.ts';
import * as pages from './page-requests.ts';
import type { PageServer } from './page-server.ts';

/** Creates the handlers for the requests of `dqlited run`. */
export function bridgeHandlers(
  server: PageServer,
): Handlers<keyof typeof leases | keyof typeof pages> {
  return {
    pinPages: (session, request) => pages.pinPages(server, session, request),
    resumePages: (session, request) => pages.resumePages(server, session, request),
    readPages: (session, request) => pages.readPages(server, session, request),
    lockPages: (session, request) => pages.lockPages(server, session, request),
    queueForPages: (session, request) => pages.queueForPages(server, session, request),
    unlockPages: (session, request) => pages.unlockPages(server, session, request),
    commitPages: (session, request) => pages.commitPages(server, session, request),
    commitOutcome: (session, request) => pages.commitOutcome(server, session, request),
    claimLease: (session, request) => leases.claimLease(server, session, request),
    renewLease: (session, request) => leases.renewLease(server, session, request),
    leaveLease: (session, request) => leases.leaveLease(server, session, request),
    leaseOf: (session, request) => leases.leaseOf(server, session, request),
    revokeLease: (session, request) => leases.revokeLease(server, session, request),
    joinLease: (session, request) => leases.joinLease(server, session, request),
  };
}
