import { after, type Core, currentTerm, never, type TermCheck, voters } from './core.ts';
import type { Sender } from './events.ts';
import type { PeerMessage } from './messages.ts';
import { majority } from './quorum.ts';
import type { Term } from './types.ts';

/*
 * Raft tells two histories apart only by their terms. A restarted server cannot know whether it runs
 * on an old copy of its disk, and so may have forgotten votes that no reachable member knows of. If
 * it helped to elect a second leader in such a term, the two logs would later be spliced together.
 *
 * A restarted server therefore checks its term, and meanwhile votes only in a term drawn at random.
 * The check ends when the server reaches a term that was drawn after its start, or when it has a leader
 * and has heard from a majority of the voters without counting itself. One of those would know of
 * any later election.
 */

export function newTermCheck(): TermCheck {
  return { heard: new Set(), askAt: never };
}

/** Returns a random term after `term`, in which this server cannot have voted before. */
export function drawTerm(core: Core, term: Term): Term {
  core.termCheck = undefined;
  return (term + core.random.int(1, core.options.maxTermSkip)) as Term;
}

/** Must be called when a candidate's drawn term is about to become this server's term. */
export function noteDrawnTerm(core: Core, candidate: Sender): void {
  // This process has seen the candidate in an earlier term, so the draw is no echo from the past.
  if (core.termCheck?.heard.has(candidate.id)) core.termCheck = undefined;
}

/** Must be called after each message has been handled. */
export function advanceTermCheck(core: Core, from: Sender, message: PeerMessage): void {
  const { termCheck, log, options, outbox, state } = core;
  if (termCheck === undefined) return;
  const term = currentTerm(core);
  if (message.term <= term) termCheck.heard.add(from.id);
  if (state.kind !== 'follower' || state.leader === undefined) return;
  const all = voters(core);
  const unheard = all.filter(({ id }) => id !== options.id && !termCheck.heard.has(id));
  if (all.filter(({ id }) => termCheck.heard.has(id)).length >= majority(all.length)) {
    core.termCheck = undefined;
  } else if (core.now >= termCheck.askAt) {
    termCheck.askAt = after(core.now, options.electionTimeoutMs);
    // The response to a pre-vote for the current term reveals a later one, and changes nothing.
    for (const server of unheard) {
      outbox.send(server, {
        kind: 'requestVote',
        term,
        candidate: options.id,
        lastIndex: log.lastIndex,
        lastTerm: log.lastTerm,
        disruptLeader: false,
        preVote: true,
        inquiry: 0,
        skipsTerms: true,
      });
    }
  }
}
