import { DqliteError } from '../../../src/base/errors.ts';
import type { Index, ServerId, Term } from '../../../src/base/ids.ts';
import type { Random } from '../../../src/base/random.ts';
import { type Freshness, newest } from '../../../src/gateway/ports/freshness.ts';
import { FollowerProof } from '../../../src/gateway/reads/follower-proof.ts';
import { ResponseConditions } from '../../../src/gateway/reads/response-conditions.ts';
import { type Steps, Task } from '../../../src/gateway/waiting/task.ts';
import type { EntryName } from '../../../src/protocol/log.ts';
import type { Replica } from '../../../src/replica/replica.ts';
import { request } from '../../support/wire.ts';
import { GatewayConnection, NoResponse } from './gateway-connection.ts';
import type { Histories } from './histories.ts';
import type { Host } from './host.ts';
import type { RegisterMachine } from './register-machine.ts';
import type { SqlService } from './sql-service.ts';
import { Violation } from './violation.ts';
import type { VirtualClock } from './virtual-clock.ts';

export interface FollowerReadersDependencies {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly hosts: readonly Host<RegisterMachine>[];
  readonly histories: Histories;
}

/** The result of a read. */
interface Found {
  readonly found: number | undefined;
}

const readers = 3;
const maxThinkMs = 15;
/** The maximum delay between a client and a server, or between two servers. */
const maxDelayMs = 5;
/**
 * The lowest speed of a server's clock, as a fraction of the speed of the simulation's true time.
 */
const slowestClock = 0.94;

/** Clients that read from followers. Some of them accept stale data. */
export class FollowerReaders {
  readonly #deps: FollowerReadersDependencies;
  #stopped = false;

  constructor(deps: FollowerReadersDependencies) {
    this.#deps = deps;
  }

  start(): void {
    for (let reader = 0; reader < readers; reader++) this.#think();
  }

  stop(): void {
    this.#stopped = true;
  }

  #think(): void {
    if (this.#stopped) return;
    const { clock, hosts, random } = this.#deps;
    clock.after(random.int(0, maxThinkMs), () => {
      const host = hosts[random.int(0, hosts.length - 1)] as Host<RegisterMachine>;
      this.#read(host, random.int(0, 3) === 0 ? random.int(0, 200) : undefined);
    });
  }

  #read(host: Host<RegisterMachine>, maxStalenessMs: number | undefined): void {
    const { clock, histories, random } = this.#deps;
    const register = random.int(0, histories.registers - 1);
    const end =
      maxStalenessMs === undefined
        ? this.#newest(register)
        : this.#oldest(register, maxStalenessMs / slowestClock);
    let over = false;
    const endOnce = (value: Found | undefined) => {
      if (over) return;
      over = true;
      end(value);
      this.#think();
    };
    clock.after(500, () => endOnce(undefined));
    clock.after(random.int(0, maxDelayMs), () => {
      host.mainClock.arrive(() => {
        const { life } = host;
        if (life === undefined) return endOnce(undefined);
        const { service } = life;
        const task = new Task(() => {}, undefined);
        const accepted = { ...newest, maxStalenessMs: maxStalenessMs ?? 0 };
        const response = (found: number | undefined) =>
          clock.after(random.int(0, maxDelayMs), () => endOnce({ found }));
        const steps = readAsGateway(
          service,
          task,
          accepted,
          () => service.read(register),
          response,
        );
        task.start(refusing(steps, () => endOnce(undefined)));
      });
    });
  }

  /**
   * Starts recording a read that must be linearizable, and returns the callback to call with its
   * result.
   */
  #newest(register: number): (value: Found | undefined) => void {
    const { clock, histories } = this.#deps;
    const begun = histories.begin('read', register, clock.now());
    return (value) => {
      if (value === undefined) histories.forget(begun);
      else histories.end(begun, clock.now(), value.found);
    };
  }

  /**
   * Returns a callback that checks the result of a read with bounded staleness: the value must not
   * have been overwritten more than `maxAgeMs` before the read began. Such a read is allowed to see
   * a value that is not yet visible on the leader.
   */
  #oldest(register: number, maxAgeMs: number): (value: Found | undefined) => void {
    const { clock, histories } = this.#deps;
    const oldest = clock.now() - maxAgeMs;
    return (value) => {
      if (value === undefined || !histories.wasReplaced(register, value.found, oldest)) return;
      throw new Violation(`a read finds ${value.found}, which was replaced before ${oldest}`);
    };
  }
}

/** Reads the way a gateway session does on a follower. */
function* readAsGateway(
  service: RegisterMachine,
  task: Task,
  accepted: Freshness,
  read: () => number | undefined,
  respond: (found: number | undefined) => void,
): Steps {
  const replica = {
    get changedIndex() {
      return service.newestEntry.index;
    },
    get database() {
      return { committedVersion: service.index };
    },
  };
  const machine = {
    get appliedIndex() {
      return service.newestEntry.index;
    },
  };
  const reads = service.followerReads;
  const proof = new FollowerProof({ reads, machine, replica, accepted: () => accepted });
  const conditions = new ResponseConditions({
    connection: { takeDependency: () => 0 },
    replica: replica as Replica,
    proof,
    task,
  });
  if (!service.follows) throw DqliteError.of('notLeader');
  if (!conditions.proven) yield* conditions.untilProven();
  if (!service.follows) throw DqliteError.of('notLeader');
  const found = read();
  conditions.dependOn(service.index);
  if (!conditions.met) yield* conditions.untilMet();
  respond(found);
}

function* refusing(steps: Steps, refused: () => void): Steps {
  try {
    yield* steps;
  } catch (error) {
    if (!(error instanceof DqliteError)) throw error;
    refused();
  }
}

/**
 * Returns a function that asks the host's known leader for its latest entry, as
 * `NewestEntryQueries` does. Requests and responses are delayed, and some are lost.
 */
export function questionToLeader(
  clock: VirtualClock,
  random: Random,
  from: ServerId,
  hosts: () => readonly Host<RegisterMachine>[],
): () => Promise<EntryName> {
  return () =>
    new Promise((resolve, reject) => {
      const asker = hosts().find(({ id }) => id === from);
      const known = asker?.life?.consensus.latest.leader?.id;
      const leader = hosts().find(({ id }) => id === known);
      const refuse = () => reject(DqliteError.of('notLeader'));
      if (asker === undefined || leader === undefined) return refuse();
      const travel = (to: Host<RegisterMachine>, arrive: () => void) =>
        clock.after(random.int(0, maxDelayMs), () => to.mainClock.arrive(arrive));
      travel(leader, () => {
        const { life } = leader;
        if (life === undefined || life.service.leadingTerm === undefined) return refuse();
        const { consensus, service } = life;
        const reply = () => {
          if (service.leadingTerm === undefined) return refuse();
          const entry = service.newestEntry;
          travel(asker, () => resolve(entry));
        };
        if (consensus.holdsLeaderLease()) reply();
        else service.proof.wait({ resume: reply, fail: refuse });
      });
    });
}

/** Like `questionToLeader`, but sends a wire protocol request to the leader's gateway. */
export async function askOverWire(
  clock: VirtualClock,
  random: Random,
  from: ServerId,
  hosts: readonly Host<SqlService>[],
): Promise<EntryName> {
  const known = hosts.find(({ id }) => id === from)?.life?.consensus.latest.leader?.id;
  const leader = hosts.find(({ id }) => id === known);
  if (leader?.life === undefined) throw DqliteError.of('notLeader');
  const connection = new GatewayConnection(clock, random, leader, maxDelayMs);
  try {
    const response = await connection.call(request.newestEntry(), 300);
    if (response.kind !== 'entry') throw DqliteError.of('notLeader');
    return { index: response.index as Index, term: response.term as Term };
  } catch (error) {
    if (error instanceof NoResponse) throw DqliteError.of('notLeader');
    throw error;
  } finally {
    connection.hangUp();
  }
}
