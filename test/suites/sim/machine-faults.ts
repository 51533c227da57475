import { DqliteError } from '../../../src/base/errors.ts';
import type { Change } from '../../../src/raft/events.ts';
import { majority } from '../../../src/raft/quorum.ts';
import { unadmittedName } from '../../../src/storage/directory/unadmitted.ts';
import type { Checkers } from './checkers.ts';
import { directory, type Host } from './host.ts';
import type { Nemesis, NemesisDependencies } from './nemesis.ts';
import { isClosedSegment } from './stage.ts';
import { drawTiming, electionTimeoutMs } from './world-settings.ts';

interface Dependencies extends Pick<NemesisDependencies, 'clock' | 'random' | 'hosts' | 'log'> {
  readonly nemesis: Nemesis;
  readonly checkers: Checkers;
  /** Puts an empty host with a new id in the place of `host`. */
  readonly replace: (host: Host) => Host;
}

const pollMs = 10;

/** Loses and damages disks, suspends machines, and restarts servers with different timing. */
export class MachineFaults {
  readonly counts = { lostUnderJoin: 0, lostUnderCluster: 0, damaged: 0, suspensions: 0 };
  readonly #deps: Dependencies;
  /** The servers that have lost files and have not been admitted or replaced yet. */
  readonly #impaired = new Set<Host>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /** Describes a server whose repair is still under way, if there is one. */
  get unrepaired(): string | undefined {
    const [host] = this.#impaired;
    return host && `${host.id} is not repaired`;
  }

  /** Draws the timing with which each server will next start. */
  varyTiming(): void {
    for (const host of this.#deps.hosts) host.timing = drawTiming(this.#deps.random);
  }

  /** Injects random faults for as long as the nemesis does. */
  start(): void {
    const { clock, hosts, nemesis, random } = this.#deps;
    clock.after(random.int(0, 8 * electionTimeoutMs), () => {
      if (nemesis.over) return;
      this.varyTiming();
      const host = hosts[random.int(0, hosts.length - 1)] as Host;
      const choice = random.int(0, 4);
      if (choice <= 1) this.#suspend(nemesis.operators.leaders[choice] ?? host);
      else if (this.#isDispensable(host)) {
        if (choice === 2) this.#loseDiskAndId(host);
        else if (choice === 3) this.loseDisk(host);
        else this.#damage(host);
        nemesis.startLater(host);
      }
      this.start();
    });
  }

  /** Stops a server and empties its disk. It keeps its id, as it would with --join and --id. */
  loseDisk(host: Host): void {
    this.counts.lostUnderJoin++;
    this.#impair(host, 'loses its disk');
    host.disk.wipe();
  }

  /**
   * Handles a failed start as the daemon does: the files are set aside once another server leads.
   * Returns false if this server's files should not be damaged.
   */
  repairs(host: Host): boolean {
    if (!this.#impaired.has(host)) return false;
    const { run } = host;
    this.#poll(() => {
      if (host.run !== run) return true;
      if (this.#deps.nemesis.operators.leaders.length === 0) return false;
      host.crash('kill');
      host.disk.wipe();
      this.#deps.checkers.lostFiles(host.id);
      host.start();
      return true;
    });
    return true;
  }

  #damage(host: Host): void {
    const { random } = this.#deps;
    this.#impair(host, 'has a damaged file');
    const paths = host.disk.paths.filter(
      (path) => isClosedSegment(path) || /\/metadata/.test(path),
    );
    const path = paths[random.int(0, Math.max(0, paths.length - 1))];
    if (path === undefined) return;
    this.counts.damaged++;
    const file = host.disk.file(path);
    file.flipBit(isClosedSegment(path) ? random.int(0, file.sizeBytes - 1) : 0);
    host.autoRecovery = random.int(0, 1) === 0;
  }

  /** With --cluster, an empty server takes a new id, and replaces the member at its address. */
  #loseDiskAndId(host: Host): void {
    const { nemesis, replace } = this.#deps;
    this.counts.lostUnderCluster++;
    let isReplaced = false;
    this.#impair(host, 'loses its disk and its id', () => isReplaced);
    host.isRetired = true;
    const successor = replace(host);
    const { id } = successor;
    nemesis.startLater(successor);
    this.#poll(() => {
      const consensus = nemesis.operators.leaders[0]?.life?.consensus;
      const isListed = consensus?.latest.configuration.servers.some((server) => server.id === id);
      const change: Change = isListed
        ? { kind: 'assign', id, role: 'voter' }
        : { kind: 'replace', id: host.id, by: id, knowsExtensions: true };
      consensus?.change(change).catch((error: unknown) => {
        if (!(error instanceof DqliteError)) throw error;
      });
      isReplaced = this.#deps.checkers.possibleConfigurations.every(({ servers }) =>
        servers.some((server) => server.id === id && server.role === 'voter'),
      );
      return isReplaced;
    });
  }

  #impair(host: Host, what: string, isRepaired = () => isAdmitted(host)): void {
    const { checkers, log, nemesis } = this.#deps;
    log(() => `${host.id} ${what}`);
    host.crash('power cut');
    host.hasLostFiles = true;
    checkers.lostFiles(host.id);
    this.#impaired.add(host);
    nemesis.operators.holdsChanges = true;
    this.#poll(() => {
      if (!isRepaired()) return false;
      host.autoRecovery = false;
      this.#impaired.delete(host);
      nemesis.operators.holdsChanges = this.#impaired.size > 0;
      return true;
    });
  }

  /** Returns whether `host` stores data, and a majority of the voters is intact without it. */
  #isDispensable(host: Host): boolean {
    const { checkers, nemesis } = this.#deps;
    const lost = [host, ...this.#impaired];
    const isChanging =
      nemesis.operators.unanswered !== undefined || lost.some((one) => one.isRetired);
    if (isChanging || this.#impaired.has(host) || checkers.committedIndex === 0) return false;
    return checkers.possibleConfigurations.every(({ servers }) => {
      const voters = servers.filter(({ role }) => role === 'voter');
      const intact = voters.filter(({ id }) => lost.every((one) => one.id !== id));
      const hasData = servers.some(({ id, role }) => id === host.id && role !== 'spare');
      return hasData && intact.length >= majority(voters.length);
    });
  }

  #suspend(host: Host): void {
    const { clock, log, random } = this.#deps;
    if (host.life === undefined || host.paused) return;
    const { run } = host;
    this.counts.suspensions++;
    log(() => `the machine of ${host.id} is suspended`);
    host.suspend();
    clock.after(random.int(5, 4 * electionTimeoutMs), () => {
      if (host.run === run && !this.#deps.nemesis.over) host.paused = false;
    });
  }

  #poll(isDone: () => boolean): void {
    this.#deps.clock.after(pollMs, () => isDone() || this.#poll(isDone));
  }
}

function isAdmitted({ disk, life }: Host): boolean {
  return life?.transition !== undefined && !disk.maySurvive(`${directory}/${unadmittedName}`);
}
