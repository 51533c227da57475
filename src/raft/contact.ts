import { after, type Contact, type Core, never } from './core.ts';
import type { ServerId, Term } from './types.ts';

export function noContact(): Contact {
  return { term: 0 as Term, leader: undefined, heardAt: never, resumedAt: never };
}

/**
 * Returns the longest gap between two messages from the leader that still counts as normal.
 * Heartbeats are far more frequent, so a longer gap indicates a network partition or a pause of
 * this process.
 */
export function maxGapMs(core: Core): number {
  return core.options.electionTimeoutMs / 2;
}

/**
 * Records that a message has arrived from `leader`, the leader of `term`. Call it for every such
 * message, so that gaps in contact are measured correctly.
 */
export function noteContact(core: Core, leader: ServerId, term: Term): void {
  const { contact, now } = core;
  if (contact.term !== term) {
    core.contact = { term, leader, heardAt: now, resumedAt: never };
    core.timing.announce(0);
    if (core.silentLeader === leader) core.silentLeader = undefined;
    return;
  }
  if (now > after(contact.heardAt, maxGapMs(core))) contact.resumedAt = now;
  core.timing.noteStall(now - contact.heardAt, now);
  contact.heardAt = now;
}

/**
 * Returns whether messages from the leader are arriving promptly. This stays false for a while
 * after a long gap, because the first messages may be stale: they may have sat in a buffer during
 * the partition or pause.
 */
export function hasFreshContact(core: Core): boolean {
  const { contact, now } = core;
  const gapMs = maxGapMs(core);
  return now <= after(contact.heardAt, gapMs) && now >= after(contact.resumedAt, gapMs);
}
