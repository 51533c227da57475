import { type Random, seededRandom } from '../../../../src/base/random.ts';
import { majority as majorityOf } from '../../../../src/raft/quorum.ts';
import { maxTermSkip } from '../../../../src/raft/terms.ts';
import type { Server } from '../../../../src/raft/types.ts';
import { takeTurns } from '../turns.ts';
import { Violation } from '../violation.ts';
import { VirtualClock } from '../virtual-clock.ts';
import { CopyChecker, ownCluster } from './copy-checker.ts';
import { copyOf, type Directory, foundedDirectory } from './directory.ts';
import { electionTimeoutMs, ServerProcess, type Surroundings } from './server-process.ts';
import { Wires } from './wires.ts';

const writeEveryMs = 700;
/** The longest time for which a healed cluster may go without progress. */
const recoveryMs = 20 * electionTimeoutMs;
/** A transfer that takes longer has waited for an election timeout. */
const transferMs = electionTimeoutMs / 2;

/** Runs one seed. `keepsTrace` makes the outcome list every event. */
export async function runCopies(seed: number, keepsTrace = false) {
  const world = new CopyWorld(seed, keepsTrace);
  const error = await world.run().catch((failure: unknown) => failure);
  const { counts } = world.checker;
  return { kind: error ? 'failed' : 'passed', error, counts, lines: world.lines } as const;
}

/**
 * A cluster whose careless operator copies, rolls back and moves data directories, while servers
 * crash, pause and are cut off. A server of a second cluster, with the same ids, takes vacated
 * addresses. In every fourth seed, directories only move, and so nothing may be lost. Those seeds
 * end with restarts of a bare majority, and with transfers among its servers.
 */
class CopyWorld implements Surroundings {
  readonly clock = new VirtualClock();
  readonly random: Random;
  readonly wires: Wires;
  readonly checker: CopyChecker;
  readonly lines: string[] = [];
  readonly #keepsTrace: boolean;
  readonly #hasCopies: boolean;
  readonly #founders: Server[];
  /** The directory that the operator regards as each member's, in the order of `#founders`. */
  readonly #current: Directory[];
  readonly #snapshots: Directory[][] = [];
  readonly #addresses: string[];
  #failure: unknown;
  #lastWrite = 0;

  constructor(seed: number, keepsTrace: boolean) {
    this.random = seededRandom(seed);
    this.#keepsTrace = keepsTrace;
    this.#hasCopies = seed % 4 !== 0;
    this.wires = new Wires(this.random);
    this.checker = new CopyChecker(this.wires, this.fail);
    const voters = this.#happens(15) ? 1 : this.#happens(20) ? 5 : 3;
    const count = voters + (voters === 1 ? this.random.int(1, 2) : Number(this.#happens(10)));
    this.#addresses = Array.from({ length: count + 4 }, (_, at) => `host${at + 1}:9001`);
    this.#founders = this.#addresses.slice(0, count).map((address, at) => ({
      id: BigInt(at + 1),
      address,
      role: at < voters ? 'voter' : 'standby',
    }));
    this.#current = this.#founders.map((one) => foundedDirectory(ownCluster, one, this.#founders));
  }

  readonly fail = (error: unknown): void => {
    this.#failure ??= error;
  };

  log(line: () => string): void {
    if (this.#keepsTrace) this.lines.push(`${Math.round(this.clock.now())} ${line()}`);
  }

  async run(): Promise<undefined> {
    this.#writeRegularly();
    this.#start(this.#current);
    await this.#wait(recoveryMs, () => this.#current.every(({ entries }) => entries.length > 2));
    for (let round = this.random.int(2, 5); round > 0; round--) {
      if (this.#hasCopies && (this.#snapshots.length === 0 || this.#happens(30))) {
        if (this.#happens(50)) for (const process of this.#processes()) process.kill();
        await this.#takeSnapshots();
      }
      this.#changeServers();
      await this.#wait(this.random.int(0, 1) * this.random.int(0, 1500));
      this.#disturb();
      await this.#wait(this.random.int(1000, 4000));
    }
    await this.#recover();
    if (this.#hasCopies) return;
    await this.#restartMajority();
    await this.#transferAround();
    await this.#bringBack();
  }

  async #takeSnapshots(): Promise<void> {
    const isStaggered = this.#happens(50);
    const snapshots: Directory[] = [];
    for (const directory of this.#current) {
      snapshots.push(copyOf(directory));
      if (isStaggered) await this.#wait(this.random.int(0, 1500));
    }
    this.#snapshots.push(snapshots);
  }

  /** Stops some servers, replaces or moves their directories, and starts most of the others. */
  #changeServers(): void {
    const stopsAll = this.#happens(50);
    const [restoresAll, movesAll] = [this.#happens(15), this.#happens(15)];
    const snapshots = this.#hasCopies ? this.#pick(this.#snapshots) : undefined;
    const absent = this.#happens(75) ? this.#pick(this.#current) : undefined;
    for (const process of this.#processes()) {
      const isClone = !this.#current.includes(process.directory);
      if (stopsAll || process.directory === absent || this.#happens(isClone ? 70 : 25))
        process.kill();
    }
    const starting: Directory[] = [];
    const places = new Map<Directory, string>();
    for (const [at, before] of this.#current.entries()) {
      if (this.#isRunning(before) || before === absent) continue;
      const restores = snapshots && (restoresAll || before.original || this.#happens(30));
      const directory = restores ? copyOf(snapshots[at]) : before;
      this.#current[at] = directory;
      starting.push(directory);
      const free = this.#freeAddresses().filter((one) => ![...places.values()].includes(one));
      const stays = free.includes(directory.address) && !movesAll && !this.#happens(15);
      if (free.length === 0) starting.pop();
      else places.set(directory, stays ? directory.address : this.#pick(free));
    }
    this.#start(starting, places);
  }

  #disturb(): void {
    const free = this.#freeAddresses();
    const victim = this.#pick(this.#processes());
    this.#heal();
    if (victim && this.#happens(25)) {
      this.log(() => `${victim.address} is cut off or paused`);
      if (this.#happens(50)) this.wires.apart = new Set([victim.address]);
      else victim.clock.pause();
      this.checker.disturbed();
    } else if (free.length > 0 && this.#hasCopies && this.#happens(20)) {
      const [clone, address] = [copyOf(this.#pick(this.#pick(this.#snapshots))), this.#pick(free)];
      const list = this.#happens(50) ? [address] : this.#current.map((one) => one.address);
      this.checker.directories.add(clone);
      new ServerProcess(this, clone, address, list);
    } else if (free.length > 0 && this.#happens(30)) this.#startStranger(free[0]);
  }

  /** Starts a server of another cluster, whose members have had the same ids and addresses. */
  #startStranger(address: string): void {
    const self = this.#founders.find((one) => one.address === address);
    const isFirst = this.#processes().every(({ directory }) => directory.cluster === ownCluster);
    // An only voter would rightly lead the other cluster.
    if (self === undefined || !isFirst || this.#founders[1].role !== 'voter') return;
    const stranger = foundedDirectory('other', self, this.#founders);
    new ServerProcess(this, stranger, address, []);
  }

  /** Ends the faults, and starts every member with a list of all. Writes must then succeed. */
  async #recover(): Promise<void> {
    this.#heal();
    this.log(() => 'the faults end');
    for (const process of this.#processes()) process.kill();
    const places = new Map<Directory, string>();
    for (const directory of this.#current) {
      const free = this.#addresses.filter((one) => ![...places.values()].includes(one));
      places.set(directory, free.includes(directory.address) ? directory.address : free[0]);
    }
    this.#start(this.#current, places);
    await this.#untilProgress();
  }

  /** Restarts a bare majority, while the others stay down for what may be very many restarts. */
  async #restartMajority(): Promise<void> {
    for (const process of this.#processes()) process.kill();
    const voters = this.#current.filter((_, at) => this.#founders[at].role === 'voter');
    const majority = voters.slice(0, majorityOf(voters.length));
    // The terms are all that those restarts would leave behind.
    const skipped = this.random.int(0, 1) * this.random.int(1, 1000) * maxTermSkip;
    for (const one of majority) one.vote = { term: one.vote.term + skipped, votedFor: undefined };
    this.#start(majority);
    await this.#untilProgress();
    if (this.#happens(50)) return;
    const { directory } = this.#pick(this.#processes());
    this.#processes()
      .find((one) => one.directory === directory)
      .kill();
    this.#start([directory]);
    await this.#untilProgress();
  }

  async #transferAround(): Promise<void> {
    for (let round = 0; round < 3 && this.#processes().length > 1; round++) {
      const leader = this.#processes().find(({ transition }) => transition.ready);
      const target = this.#pick(this.#processes().filter((one) => one !== leader));
      this.log(() => `${leader.address} transfers leadership to ${target.address}`);
      leader.transferTo(target);
      await this.#wait(transferMs, () => target.transition.ready);
      if (!target.transition.ready)
        throw new Violation(`the transfer to ${target.address} does not end there`);
      this.checker.counts.transfers++;
      await this.#untilProgress();
    }
  }

  async #bringBack(): Promise<void> {
    this.#start(this.#current.filter((one) => !this.#isRunning(one)));
    await this.#untilProgress();
  }

  /** Waits until all running servers have applied new writes, or until the operator must decide. */
  async #untilProgress(): Promise<void> {
    const { counts } = this.checker;
    const wanted = counts.writes + 2;
    // A clone waits for the operator's decision.
    const hasClone = () => this.#current.some(({ original }) => original !== undefined);
    // No leader can be elected if a server has discarded its log for a history that no disk holds.
    const lastTerm = () =>
      Math.max(...this.#current.map(({ entries }) => entries.at(-1)?.term ?? 0));
    const lacksHistory = () =>
      this.#current.some(({ minLastTerm = 0 }) => minLastTerm > lastTerm());
    const hasAll = () =>
      new Set(this.#processes().map(({ applied }) => applied.at(-1)?.index)).size === 1;
    const isOver = () => hasClone() || (counts.writes >= wanted && hasAll());
    await this.#wait(recoveryMs, isOver);
    if (!isOver() && !lacksHistory() && !this.#awaitsRecovery()) {
      for (const process of this.#processes()) this.log(() => process.describe());
      throw new Violation('the servers do not agree on new writes after the last fault');
    }
    if (!this.#hasCopies && counts.forks > 0) throw new Violation('write 0 is lost');
  }

  /** Returns whether outdated voters leave the newest log to a standby, which takes `recover`. */
  #awaitsRecovery(): boolean {
    const last = ({ entries }: Directory) => entries.at(-1) ?? { index: 0, term: 0 };
    const [newest] = this.#current.toSorted(
      (a, b) => last(b).term - last(a).term || last(b).index - last(a).index,
    );
    const isStandby = this.#founders[this.#current.indexOf(newest)].role === 'standby';
    const isWaiting = isStandby && this.#current.some(({ record }) => record?.isOutdated);
    this.checker.counts.keptByStandby = Number(isWaiting);
    return isWaiting;
  }

  #start(directories: readonly Directory[], places = new Map<Directory, string>()): void {
    const list = this.#current.map((one) => places.get(one) ?? one.address);
    for (const directory of directories) {
      this.checker.directories.add(directory);
      new ServerProcess(this, directory, places.get(directory) ?? directory.address, list);
    }
  }

  #heal(): void {
    this.wires.apart = new Set();
    for (const { clock } of this.#processes()) if (clock.paused) clock.resume();
  }

  #writeRegularly(): void {
    this.checker.compare();
    for (const process of this.#processes()) {
      const { ready, transferring } = process.transition ?? {};
      if (ready && !transferring && !process.clock.paused) process.write(++this.#lastWrite);
    }
    this.clock.after(writeEveryMs, () => this.#writeRegularly());
  }

  async #wait(ms: number, isOver = () => false): Promise<void> {
    const endMs = this.clock.now() + ms;
    let events = 0;
    await takeTurns(
      () => !this.#failure && !(++events % 16 === 0 && isOver()) && this.clock.runNext(endMs),
    );
    if (this.#failure) throw this.#failure;
  }

  #processes(): ServerProcess[] {
    return [...this.wires.processes.values()];
  }

  #isRunning(directory: Directory): boolean {
    return this.#processes().some((process) => process.directory === directory);
  }

  #freeAddresses(): string[] {
    return this.#addresses.filter((address) => !this.wires.processes.has(address));
  }

  #pick<T>(all: readonly T[]): T {
    return all[this.random.int(0, Math.max(0, all.length - 1))];
  }

  #happens(percent: number): boolean {
    return this.random.int(0, 99) < percent;
  }
}
