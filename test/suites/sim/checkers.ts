import type { Applied, Persist, Transition } from '../../../src/raft/events.ts';
import type { PeerMessage } from '../../../src/raft/messages.ts';
import type { Loaded } from '../../../src/raft/ports.ts';
import { majority } from '../../../src/raft/quorum.ts';
import type {
  Configuration,
  Entry,
  ServerId,
  SnapshotMeta,
  Vote,
} from '../../../src/raft/types.ts';
import { type Chain, emptyChain, sameChain } from './chain.ts';
import { LogMirror, type MirrorEntry, membersOf } from './log-mirror.ts';
import { checkDeposed, checkHandover, checkKept, type ServerRecord } from './server-record.ts';
import { Violation } from './violation.ts';

interface Committed {
  readonly entry: MirrorEntry;
  /**
   * The lowest term in which a leader applied the entry, or infinity if only followers have applied
   * it.
   */
  inTerm: number;
}

/**
 * Checks the consensus invariants after every event in a simulated cluster, and throws a
 * `Violation` if one does not hold:
 * - The safety properties in figure 3 of the Raft paper: election safety, log matching, leader
 *   completeness and state machine safety.
 * - A committed entry is durable on a majority of the voters.
 * - After a crash, a disk still holds everything that it reported as durable.
 */
export class Checkers {
  /** The number of snapshots that all servers have written. */
  snapshots = 0;
  readonly #servers = new Map<ServerId, ServerRecord>();
  /** The leader of each term. */
  readonly #leaders = new Map<number, ServerId>();
  /**
   * For every entry ever written, the running hash of the log up to that entry (`chain`) and up to
   * its predecessor (`before`), keyed by `entryKey`.
   */
  readonly #written = new Map<number, { chain: Chain; before: Chain }>();
  /** The durable votes, keyed by voter and term. */
  readonly #votes = new Map<string, ServerId>();
  /** The committed entries by index. Index 0 represents the empty log. */
  readonly #committed: Committed[] = [
    { entry: { index: 0, term: 0, chain: emptyChain }, inTerm: 0 },
  ];
  #acknowledgedIndex = 0;
  /** The servers that have lost files since they last loaded them. */
  readonly #forgetful = new Set<ServerId>();
  /** The logs that were lost. Acknowledgements of their entries may still count. */
  readonly #lostLogs = new Map<ServerId, LogMirror[]>();
  /** Every configuration that a server has used, by the index of its entry. */
  readonly #configurations: { index: number; configuration: Configuration }[] = [];
  /** The state machine's state after each index. */
  readonly #states = new Map<number, string>();

  /** The index of the last committed entry. */
  get committedIndex(): number {
    return this.#committed.length - 1;
  }

  /** The index of the last entry that was acknowledged to its client. */
  get acknowledgedIndex(): number {
    return this.#acknowledgedIndex;
  }

  /** The number of terms that had a leader. */
  get leaders(): number {
    return this.#leaders.size;
  }

  /** The last committed configuration, and all others that may still take effect. */
  get possibleConfigurations(): Configuration[] {
    const from = this.#committed.findLast(({ entry }) => entry.members)?.entry.index ?? 1;
    return this.#configurations.flatMap(({ index, configuration }) =>
      index >= from ? configuration : [],
    );
  }

  /** Called when a server's files are lost or damaged, so that it may forget votes and entries. */
  lostFiles(id: ServerId): void {
    this.#forgetful.add(id);
    const log = this.#servers.get(id)?.durable;
    if (log !== undefined) this.#lostLogs.set(id, [...(this.#lostLogs.get(id) ?? []), log]);
    for (const key of this.#votes.keys()) if (key.startsWith(`${id} `)) this.#votes.delete(key);
  }

  /**
   * Called when a server has loaded its state from disk. Every durable entry must be present, and
   * every loaded entry must have been written.
   */
  loaded(id: ServerId, { vote, snapshot, entries }: Loaded): void {
    const before = this.#servers.get(id);
    const log = new LogMirror();
    const first = entries[0];
    const covered = snapshot === undefined ? undefined : this.#changeIn(snapshot);
    if (first !== undefined && first.index > 1) log.restart(this.#before(first), covered);
    else if (first === undefined && snapshot !== undefined)
      log.restart(this.#base(snapshot), covered);
    for (const entry of entries) this.#push(log, entry, entry.index === 1);
    if (!this.#forgetful.delete(id) && before !== undefined)
      checkKept(id, before, { vote, snapshot, log });
    this.#stored(id, vote);
    const base = snapshot === undefined ? undefined : this.#base(snapshot);
    this.#servers.set(id, {
      log,
      durable: log.copy(),
      durableVote: vote,
      durableSnapshot: snapshot?.index ?? 0,
      issued: [],
      appliedIndex: base?.index ?? 0,
      appliedChain: base?.chain ?? emptyChain,
      transition: undefined,
      handedOverIn: undefined,
      electedAsVoter: false,
      started: undefined,
    });
  }

  /** Called when a server submits a write to its disk. */
  persisting(id: ServerId, write: Persist): void {
    const host = this.#host(id);
    if (write.vote !== undefined) this.#checkVote(id, write.vote);
    const meta = write.snapshot?.meta;
    const installed = meta === undefined ? undefined : this.#base(meta);
    if (installed !== undefined && meta !== undefined) {
      host.log.restart(installed, this.#changeIn(meta));
      host.appliedIndex = installed.index;
      host.appliedChain = installed.chain;
    }
    if (write.truncateFrom !== undefined) {
      const lost = this.#committed[write.truncateFrom];
      const own = host.log.at(write.truncateFrom);
      if (lost !== undefined && own !== undefined && sameChain(lost.entry.chain, own.chain)) {
        throw new Violation(`${id} removes the committed entry ${write.truncateFrom}`);
      }
      host.log.truncateFrom(write.truncateFrom);
    }
    checkHandover(id, host, write);
    checkDeposed(id, host, write);
    const appended = write.append.map((entry) => {
      if (entry.type === 'change') {
        const before = host.log.changeAt(entry.index - 1)?.index ?? 0;
        host.started = { index: entry.index, term: entry.term, before };
      }
      return this.#push(host.log, entry, true);
    });
    const { vote, truncateFrom } = write;
    host.issued.push({ write: write.write, vote, installed, truncateFrom, appended });
  }

  /**
   * Called when a server sends a message. The votes, terms and entries that the message refers to
   * must be durable: "updated on stable storage before responding to RPCs" (Raft paper, figure 2).
   */
  sending(id: ServerId, to: ServerId, message: PeerMessage): void {
    const host = this.#host(id);
    const { durable, durableVote } = host;
    if (message.kind === 'timeoutNow') host.handedOverIn = message.term;
    const isVote = message.kind === 'requestVoteResult' && message.granted && !message.preVote;
    const isCandidacy = message.kind === 'requestVote' && !message.preVote;
    if (isVote || isCandidacy) {
      const candidate = isVote ? to : id;
      const isDurable = durableVote?.term === message.term && durableVote.votedFor === candidate;
      if (!isDurable) throw new Violation(`${id} sends a vote that is not durable`);
    }
    if (message.kind !== 'appendEntriesResult' || message.rejected !== 0) return;
    if (message.lastIndex > durable.lastIndex) {
      throw new Violation(
        `${id} confirms entries up to ${message.lastIndex}; its disk holds ${durable.lastIndex}`,
      );
    }
  }

  /** Called when a write has become durable. */
  persisted(id: ServerId, write: number): void {
    const host = this.#host(id);
    const next = host.issued.shift();
    if (next?.write !== write) throw new Violation(`write ${write} of ${id} is out of order`);
    if (next.vote !== undefined) this.#stored(id, next.vote);
    host.durableVote = next.vote ?? host.durableVote;
    if (next.installed !== undefined) {
      host.durable.restart(next.installed);
      host.durableSnapshot = next.installed.index;
    }
    if (next.truncateFrom !== undefined) host.durable.truncateFrom(next.truncateFrom);
    for (const entry of next.appended) host.durable.push(entry);
  }

  /** Called when a snapshot that a server took of its own state machine has become durable. */
  snapshotWritten(id: ServerId, meta: SnapshotMeta): void {
    this.snapshots++;
    this.#base(meta);
    const host = this.#host(id);
    const members = host.log.changeAt(meta.index)?.members;
    if (members !== undefined && members !== membersOf(meta.configuration)) {
      throw new Violation(`the snapshot of ${id} at ${meta.index} has other members than its log`);
    }
    host.durableSnapshot = Math.max(host.durableSnapshot, meta.index);
  }

  /** Called when Raft passes committed entries to a server's state machine. */
  applied(id: ServerId, entries: readonly Applied[]): void {
    const host = this.#host(id);
    for (const { entry } of entries) {
      if (entry.index !== host.appliedIndex + 1) {
        throw new Violation(`${id} applies ${entry.index} after ${host.appliedIndex}`);
      }
      const own = host.log.at(entry.index);
      if (own === undefined || own.term !== entry.term) {
        throw new Violation(
          `${id} applies ${entry.index}/${entry.term}, which its log does not hold`,
        );
      }
      this.#commit(id, host, own, entry === entries.at(-1)?.entry);
      host.appliedIndex = entry.index;
      host.appliedChain = own.chain;
    }
  }

  /** Called just before these entries are acknowledged to the clients that proposed them. */
  acknowledged(entries: readonly Applied[]): void {
    for (const { entry, ticket } of entries) {
      if (ticket === undefined || entry.index <= this.#acknowledgedIndex) continue;
      if (entry.index > this.committedIndex) {
        throw new Violation(`entry ${entry.index} is acknowledged but not committed`);
      }
      this.#acknowledgedIndex = entry.index;
    }
  }

  /** Called when a server's Raft state, term or configuration changes. */
  transition(id: ServerId, transition: Transition): void {
    const host = this.#host(id);
    if (host.transition?.configuration !== transition.configuration) {
      const index = host.log.changeAt(host.log.lastIndex)?.index ?? 0;
      this.#configurations.push({ index, configuration: transition.configuration });
    }
    host.transition = transition;
    // Simulated disks never lose writes unnoticed, so no server should ever find that its log
    // contradicts the cluster's.
    if (transition.contradiction)
      throw new Violation(`${id} withdraws: ${transition.contradiction.why}`);
    if (!transition.transferring) host.handedOverIn = undefined;
    const { state, term, configuration } = transition;
    const members = host.log.changeAt(host.log.lastIndex)?.members ?? membersOf({ servers: [] });
    if (members !== membersOf(configuration)) {
      throw new Violation(`${id} uses members ${membersOf(configuration)}; its log has ${members}`);
    }
    this.#checkChange(id, host);
    host.started = undefined;
    if (state !== 'leader') return;
    const known = this.#leaders.get(term);
    if (known === id) return;
    if (known !== undefined) throw new Violation(`${known} and ${id} both lead term ${term}`);
    this.#leaders.set(term, id);
    host.electedAsVoter = configuration.servers.some(
      (server) => server.id === id && server.role === 'voter',
    );
    const needed = this.#committed.findLast(({ inTerm }) => inTerm < term)?.entry;
    if (needed === undefined) return;
    const own = host.log.at(needed.index);
    const has = own !== undefined && sameChain(own.chain, needed.chain);
    if (!has && host.log.baseIndex < needed.index) {
      throw new Violation(
        `the leader of term ${term} (${id}) lacks committed entry ${needed.index}`,
      );
    }
  }

  /**
   * Returns whether `image` matches the other servers' state at `index`. The first state that is
   * reported for an index becomes the reference.
   */
  isStateOf(index: number, image: string): boolean {
    const known = this.#states.get(index);
    if (known === undefined) this.#states.set(index, image);
    return known === undefined || known === image;
  }

  /** Returns the running hash of the committed entries up to `index`. */
  committedChain(index: number): Chain | undefined {
    return this.#committed[index]?.entry.chain;
  }

  #commit(id: ServerId, host: ServerRecord, own: MirrorEntry, isNewest: boolean): void {
    const leads = host.transition?.state === 'leader';
    const inTerm = leads ? (host.transition?.term ?? own.term) : Number.POSITIVE_INFINITY;
    const known = this.#committed[own.index];
    if (known !== undefined) {
      if (!sameChain(known.entry.chain, own.chain)) {
        throw new Violation(
          `${id} applies ${own.index}/${own.term} where ${known.entry.index}/${known.entry.term} was committed`,
        );
      }
      known.inTerm = Math.min(known.inTerm, inTerm);
      return;
    }
    if (own.index !== this.#committed.length) {
      throw new Violation(`${id} applies ${own.index}, and the entry before it is not committed`);
    }
    this.#committed.push({ entry: own, inTerm });
    this.#checkDurable(id, host, own);
    // "Only log entries from the leader's current term are committed by counting replicas" (section
    // 5.4.2).
    if (leads && isNewest && own.term !== inTerm) {
      throw new Violation(
        `${id} commits ${own.index}/${own.term} by counting replicas in term ${inTerm}`,
      );
    }
  }

  /**
   * Checks that a leader starts a membership change only after both the previous change and an
   * entry of its own term have been committed (Raft dissertation, section 4.1, and the author's
   * later note on single-server changes).
   */
  #checkChange(id: ServerId, { started, transition }: ServerRecord): void {
    if (transition?.state !== 'leader' || started === undefined) return;
    const { before, index, term } = started;
    if (transition.term !== term) return;
    if (before > this.committedIndex) {
      throw new Violation(`${id} starts change ${index} while change ${before} is not committed`);
    }
    // Find the newest committed entry up to this leader's term. Entries from later terms are
    // ignored, because a newer leader may already have committed some.
    const newest = this.#committed.findLast(({ entry }) => entry.term <= term);
    if (newest?.entry.term !== term) {
      throw new Violation(`${id} starts change ${index}; nothing of term ${term} is committed`);
    }
  }

  /**
   * "A log entry is committed once the leader has replicated it on a majority of the servers"
   * (section 5.3).
   */
  #checkDurable(id: ServerId, host: ServerRecord, entry: MirrorEntry): void {
    const { transition } = host;
    if (transition?.state !== 'leader') return;
    const voters = transition.configuration.servers.filter(({ role }) => role === 'voter');
    const holds = (durable: LogMirror | undefined): boolean => {
      if (durable === undefined) return false;
      const own = durable.at(entry.index);
      return own === undefined
        ? durable.baseIndex > entry.index
        : sameChain(own.chain, entry.chain);
    };
    const holders = voters.filter((server) =>
      [this.#servers.get(server.id)?.durable, ...(this.#lostLogs.get(server.id) ?? [])].some(holds),
    );
    if (holders.length >= majority(voters.length)) return;
    throw new Violation(
      `${id} commits ${entry.index}/${entry.term}, but only ${holders.length} of ${voters.length} voters hold it`,
    );
  }

  /** "Each server will vote for at most one candidate in a given term" (section 5.2). */
  #checkVote(id: ServerId, { term, votedFor }: Vote): void {
    const known = this.#votes.get(`${id} ${term}`);
    if (votedFor === undefined || known === undefined || known === votedFor) return;
    throw new Violation(`${id} votes for ${known} and for ${votedFor} in term ${term}`);
  }

  /**
   * Records a durable vote. A vote that was lost in a crash before reaching the disk was never
   * sent, so it does not count.
   */
  #stored(id: ServerId, { term, votedFor }: Vote): void {
    if (votedFor !== undefined) this.#votes.set(`${id} ${term}`, votedFor);
  }

  /**
   * Appends an entry to the checker's copy of a log. "If two logs contain an entry with the same
   * index and term, then the logs are identical in all entries up through the given index" (figure
   * 3).
   */
  #push(log: LogMirror, entry: Entry, mayBeNew: boolean): MirrorEntry {
    const before = log.at(log.lastIndex)?.chain ?? emptyChain;
    const own = log.following(entry);
    const key = entryKey(entry);
    const known = this.#written.get(key);
    if (known === undefined) {
      if (!mayBeNew) throw neverWritten(entry);
      this.#written.set(key, { chain: own.chain, before });
    } else if (!sameChain(known.chain, own.chain)) {
      throw new Violation(`two logs differ up to ${entry.index}/${entry.term}`);
    }
    log.push(own);
    return own;
  }

  /**
   * Reconstructs the index and running hash of the entry that precedes `entry`, for a compacted log
   * that starts with `entry`.
   */
  #before(entry: Entry): MirrorEntry {
    const known = this.#written.get(entryKey(entry));
    if (known === undefined) throw neverWritten(entry);
    return { index: entry.index - 1, term: 0, chain: known.before };
  }

  /**
   * Returns the last entry that a snapshot covers, which must be committed and have the snapshot's
   * term.
   */
  #base({ index, term }: SnapshotMeta): MirrorEntry {
    const committed = this.#committed[index]?.entry;
    if (committed === undefined) throw new Violation(`a snapshot of uncommitted entry ${index}`);
    if (committed.term !== term) {
      throw new Violation(`a snapshot of ${index}/${term}: the entry has term ${committed.term}`);
    }
    return committed;
  }

  /** Returns a snapshot's configuration in the form of a log entry. */
  #changeIn({ configuration, configurationIndex }: SnapshotMeta): MirrorEntry {
    const members = membersOf(configuration);
    return { index: configurationIndex, term: 0, chain: emptyChain, members };
  }

  #host(id: ServerId): ServerRecord {
    const host = this.#servers.get(id);
    if (host === undefined) throw new Violation(`${id} acts before it has read its disk`);
    return host;
  }
}

function neverWritten({ index, term }: Entry): Violation {
  return new Violation(`entry ${index}/${term} was read from a disk, and no server wrote it`);
}

function entryKey({ index, term }: { readonly index: number; readonly term: number }): number {
  return index * 2 ** 20 + term;
}
