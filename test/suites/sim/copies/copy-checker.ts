import type { Applied } from '../../../../src/raft/events.ts';
import type { Entry } from '../../../../src/raft/types.ts';
import { emptyChain, extendChain } from '../chain.ts';
import { Violation } from '../violation.ts';
import type { Directory } from './directory.ts';
import type { ServerProcess } from './server-process.ts';
import type { Wires } from './wires.ts';

export const ownCluster = 'own';

/** Checks what must hold even though disks go back in time. */
export class CopyChecker {
  readonly counts = {
    writes: 0,
    outdated: 0,
    clones: 0,
    forks: 0,
    setAside: 0,
    transfers: 0,
    keptByStandby: 0,
  };
  /** The directories that the operator has used, except for snapshots on the shelf. */
  readonly directories = new Set<Directory>();
  readonly #wires: Wires;
  readonly #fail: (error: Violation) => void;
  /** The running hash of every log that has had an entry with this index and term. */
  readonly #logs = new Map<string, number>();
  readonly #acknowledged: Entry[] = [];
  /** For each process that is behind, the members that could tell it so from its start on. */
  readonly #witnesses = new Map<ServerProcess, ServerProcess[]>();
  /** The milestones with which each process began. */
  readonly #memories = new Map<ServerProcess, object>();
  readonly #pasts = new Map<ServerProcess, Directory['past']>();
  readonly #firstWrite = new Map<ServerProcess, number>();

  constructor(wires: Wires, fail: (error: Violation) => void) {
    this.#wires = wires;
    this.#fail = fail;
  }

  /** Call this when a fault may keep a witness from being heard. */
  disturbed(): void {
    this.#witnesses.clear();
  }

  begins(process: ServerProcess): void {
    const { directory } = process;
    if (directory.cluster !== ownCluster) return;
    for (const other of this.directories) {
      if (other !== directory && other.id === directory.id)
        Object.assign(other, { isBehind: true, wasEverBehind: true });
    }
    this.#firstWrite.set(process, this.#acknowledged.length);
    this.#memories.set(process, process.node.status().rules.milestones);
    if (this.#wires.apart.size > 0) return;
    const known = ({ address, directory: { id }, clock, transition }: ServerProcess) =>
      transition !== undefined &&
      !clock.paused &&
      transition.configuration.servers.some((one) => one.id === id && one.address === address) &&
      directory.members.some((one) => one.id === id && one.address === address);
    const witnesses = this.#running().filter(
      (other) => known(other) && this.#isEvidence(other.node.status().rules.milestones, process),
    );
    this.#witnesses.set(process, witnesses);
  }

  /** Call this after every durable write. */
  stored(process: ServerProcess): void {
    const { directory } = process;
    const { cluster, entries, id, original, record } = directory;
    if (!this.#pasts.has(process)) this.#pasts.set(process, directory.past);
    const run = record?.lineage?.at(-1)?.run;
    directory.past = {
      ...directory.past,
      [run]: Math.max(directory.past[run] ?? 0, entries.length),
    };
    // Of two running processes, the one at the recorded address counts as the original.
    const hasTwin = [...this.directories].some((one) => one.id === id && one.address === original);
    if (hasTwin && original !== process.address) directory.wasEverBehind = true;
    if (!directory.wasEverBehind && (record?.isOutdated || original !== undefined))
      this.#violate(`${cluster} ${id} is wrongly taken for a copy`);
    let chain = emptyChain;
    for (const entry of entries) {
      chain = extendChain(chain, entry);
      const name = `${cluster} ${entry.index}/${entry.term}`;
      if ((this.#logs.get(name) ?? chain.low) !== chain.low)
        this.#violate(`two logs differ up to entry ${name}`);
      this.#logs.set(name, chain.low);
    }
  }

  applied(process: ServerProcess, entries: readonly Applied[]): void {
    if (process.directory.cluster !== ownCluster) return;
    for (const { entry, ticket } of entries) {
      if (ticket !== undefined) this.counts.writes++;
      // A history that differs only by a barrier is a fork too.
      const isBarrier = entry.type === 'barrier' && entry.term === process.transition.term;
      if (ticket !== undefined || (isBarrier && process.transition.state === 'leader'))
        this.#acknowledged.push(entry);
    }
    // A directory has caught up once it holds a write from after its start, and is admitted. A
    // barrier does not count, because a new leader applies it before its log is checked.
    const recent = this.#acknowledged
      .slice(this.#firstWrite.get(process))
      .find(({ type }) => type !== 'barrier');
    const isAlone = !this.#running().some((one) => one !== process && sameId(one, process));
    if (recent && holds(process.applied, recent) && isAlone && !process.transition.awaitsAdmission)
      process.directory.isBehind = false;
  }

  changed(process: ServerProcess): void {
    const { contradiction, isOutdated, leader, ready } = process.transition;
    if (isOutdated) this.counts.outdated = 1;
    if (contradiction) this.counts.setAside = 1;
    if (leader && process.directory.cluster !== ownCluster)
      this.#violate(`${process.address} of the other cluster has a leader`);
    if (ready && this.counts.forks === 0) this.#checkWrites(process);
  }

  /** Checks that each member which follows a leader has applied what that leader has. */
  compare(): void {
    const running = this.#running();
    for (const { address, applied, directory, transition } of running) {
      if (directory.original !== undefined) this.counts.clones = 1;
      const leader = running.find(
        (one) => one.transition?.ready && one.transition.term === transition?.term,
      );
      if (leader === undefined || transition.leader === undefined) continue;
      const shared = applied.slice(0, leader.applied.length);
      // The leader's first message need not reach back to the fork, but an accepted one does.
      const { match = 0 } =
        leader.node.status().raft.peers.find(({ id }) => id === directory.id) ?? {};
      if (match > 0 && !shared.every((entry) => holds(leader.applied, entry)))
        this.#violate(`the state of ${directory.id} differs from the leader's, at ${address}`);
    }
  }

  /** A new leader may lack a write only if a directory went back in time unnoticed, or all did. */
  #checkWrites(leader: ServerProcess): void {
    const lost = this.#acknowledged.find((entry) => !holds(leader.applied, entry));
    if (lost === undefined) return;
    this.counts.forks = 1;
    const running = this.#running();
    const { configuration, term } = leader.transition;
    const electors = running.filter(
      ({ directory: { vote } }) => vote.term === term && vote.votedFor === leader.directory.id,
    );
    const voters = configuration.servers.filter(({ role }) => role === 'voter');
    const hasElected = ({ id }) => electors.some(({ directory }) => directory.id === id);
    if (configuration.servers.every(hasElected)) return;
    const isExposed = (process: ServerProcess) =>
      this.#witnesses.get(process)?.some((witness) => !witness.isDead) ||
      electors.some((one) => one !== process && this.#isEvidence(this.#memories.get(one), process));
    // The server that made the quorum may have died since.
    const isComplete = voters.filter(hasElected).length > voters.length / 2;
    const culprits = electors.filter(({ directory }) => directory.isBehind);
    const isHeld = [...this.directories].some(({ entries }) => holds(entries, lost));
    if (isComplete && isHeld && culprits.every(isExposed))
      this.#violate(`write ${lost.index} is lost`);
  }

  /** Returns whether the milestones show something that the process's directory lacked at its start. */
  #isEvidence(milestones, process: ServerProcess): boolean {
    const seen = milestones?.[process.directory.id];
    const { lineage } = process.node.status().rules;
    // A process that has only just started may already have told the member about itself.
    if (seen === undefined || seen.run === lineage.at(-1).run) return false;
    const past = this.#pasts.get(process);
    return !(seen.index <= past[seen.run]) && !process.directory.minLastTerm;
  }

  #running(): ServerProcess[] {
    const all = [...this.#wires.processes.values()];
    return all.filter(({ directory }) => directory.cluster === ownCluster);
  }

  #violate(what: string): void {
    this.#fail(new Violation(what));
  }
}

function sameId(a: ServerProcess, b: ServerProcess): boolean {
  return a.directory.id === b.directory.id;
}

function holds(entries: readonly Entry[], { data, index, term }: Entry): boolean {
  const own = entries[index - 1];
  return own?.term === term && own.data.equals(data);
}
