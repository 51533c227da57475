import { after, type Contact, type Core, never } from './core.ts';
import type { ServerId, Term } from './types.ts';

export function noContact(): Contact {
  return { term: 0 as Term, leader: undefined, heardAt: never, resumedAt: never };
}

/**
 * The longest normal time between two messages of a leader. Heartbeats come far more often. A longer gap means that the
 * network was cut, or that this process did not run.
 */
export function longestGapMs(core: Core): number {
  return core.options.electionTimeoutMs / 2;
}

/** Must be called for each message of the leader of `term`. */
export function noteContact(core: Core, leader: ServerId, term: Term): void {
  const { contact, now } = core;
  if (contact.term !== term) {
    core.contact = { term, leader, heardAt: now, resumedAt: never };
    core.timing.announce(0);
    if (core.silentLeader === leader) core.silentLeader = undefined;
    return;
  }
  if (now > after(contact.heardAt, longestGapMs(core))) contact.resumedAt = now;
  core.timing.noteStall(now - contact.heardAt, now);
  contact.heardAt = now;
}

/**
 * Whether messages of the leader arrive without delay. This is false for a while after a long gap: the first messages
 * after the gap may be old, because they waited in a buffer while the network was cut or this process did not run.
 */
export function isInTouch(core: Core): boolean {
  const { contact, now } = core;
  const gapMs = longestGapMs(core);
  return now <= after(contact.heardAt, gapMs) && now >= after(contact.resumedAt, gapMs);
}
