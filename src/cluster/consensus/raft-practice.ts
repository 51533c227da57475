import type { Clock, Timer } from '../../base/clock.ts';
import type { Index, Instant, ServerId, Term } from '../../base/ids.ts';
import { type Logger, nullLogger } from '../../base/logger.ts';
import { seededRandom } from '../../base/random.ts';
import { encodeConfiguration } from '../../protocol/configuration.ts';
import type { Entry, Server } from '../../protocol/log.ts';
import { PeerFramer } from '../../protocol/peer-framer.ts';
import { encodePeerMessage } from '../../protocol/peer-messages.ts';
import { Driver } from '../../raft/driver.ts';
import type { Outbound } from '../../raft/events.ts';
import { isForRaft } from '../../raft/messages.ts';
import { raftOptions } from '../../raft/options.ts';
import type { RaftStore, StateMachine } from '../../raft/ports.ts';
import { nextTurn, practise } from '../../runtime/process/warm-up.ts';
import { encodeSegment } from '../../storage/log/segment.ts';

/** Proposals that are committed together. */
const batch = 16;
const command = Buffer.alloc(256);

const members: readonly Server[] = [1n, 2n, 3n].map((id) => ({
  id: id as ServerId,
  address: `practice ${id}`,
  role: 'voter',
}));

/** Compiles the code for writes before clients need it. */
export function practiseRaft(logger: Logger): Promise<void> {
  return practise(async () => {
    const practice = new RaftPractice();
    await practice.start();
    return () => practice.commit();
  }, logger);
}

/** Three imaginary servers that commit entries, without disk and network. See `practise`. */
export class RaftPractice {
  readonly #clock = new StandingClock();
  readonly #drivers: readonly Driver[];
  readonly #framers = members.map(() => new PeerFramer());
  readonly #sent: (Outbound & { readonly from: Server })[] = [];
  #lastTicket = 0;
  #committed = 0;

  constructor() {
    this.#drivers = members.map((self) => this.#driverOf(self));
  }

  /** How many proposals the first server has committed. */
  get committed(): number {
    return this.#committed;
  }

  /** Starts the servers, and waits until the first one leads. */
  async start(): Promise<void> {
    for (const driver of this.#drivers) {
      await nextTurn();
      await driver.start();
    }
    for (let seconds = 0; this.#leader().transition?.ready !== true; seconds++) {
      if (seconds > 100) throw new Error('no imaginary server leads');
      // New code takes long. Without this the first appends of the real server would seem slow.
      await nextTurn();
      this.#clock.pass(1000);
      await this.#settle(() => this.#sent.length === 0);
    }
  }

  /** Commits some entries. */
  async commit(): Promise<void> {
    const { term = 0 as Term } = this.#leader().transition ?? {};
    const proposals = Array.from({ length: batch }, () => ({
      ticket: ++this.#lastTicket,
      command,
    }));
    const wanted = this.#committed + batch;
    this.#leader().request({ type: 'propose', term, proposals });
    await this.#settle(() => this.#committed >= wanted);
  }

  #leader(): Driver {
    const [first] = this.#drivers;
    if (first === undefined) throw new Error('there is a first server');
    return first;
  }

  /** Carries messages to their receivers. Each turn gives the imaginary disks time to answer. */
  async #settle(isDone: () => boolean): Promise<void> {
    for (let turn = 0; turn < 50 && !(isDone() && turn > 5); turn++) {
      for (const { from, message, to } of this.#sent.splice(0)) {
        const at = members.findIndex(({ id }) => id === to.id);
        const framer = this.#framers[at];
        if (message.kind === 'installSnapshot') continue;
        for (const bytes of encodePeerMessage(message)) framer?.push(bytes);
        const received = framer?.next();
        if (received !== undefined && isForRaft(received))
          this.#drivers[at]?.received(from, received);
      }
      await undefined;
    }
  }

  #driverOf(self: Server): Driver {
    const isFirst = self.id === members[0]?.id;
    const machine: StateMachine = {
      apply: (entries) => {
        if (isFirst) for (const { ticket } of entries) if (ticket !== undefined) this.#committed++;
      },
      transition: () => {},
      takeSnapshot: needless,
      restore: needless,
    };
    return new Driver({
      options: raftOptions({ id: self.id, snapshotThreshold: Number.POSITIVE_INFINITY }),
      store: imaginaryStore,
      transport: {
        send: (outbound) => void this.#sent.push({ ...outbound, from: self }),
        flush: () => {},
        sendSnapshot: needless,
      },
      machine,
      // Only the first server has time that passes, so no other one wants to lead.
      clock: isFirst ? this.#clock : { ...stoppedTimers, now: () => this.#clock.now() },
      random: seededRandom(Number(self.id)),
      logger: nullLogger,
      onSettle: () => {},
      onLease: () => {},
      fatal: (error) => {
        throw error;
      },
    });
  }
}

function needless(): never {
  throw new Error('the practice needs no snapshot');
}

const configuration: Entry = {
  index: 1 as Index,
  term: 1 as Term,
  type: 'change',
  data: encodeConfiguration({ servers: members }),
};

const imaginaryStore: RaftStore = {
  load: async () => ({
    vote: { term: 1 as Term, votedFor: undefined },
    snapshot: undefined,
    entries: [configuration],
  }),
  persist: async ({ append }) => {
    if (append.length > 0) encodeSegment(append);
  },
  writeSnapshot: needless,
  readEntries: needless,
  openSnapshot: needless,
  receiveSnapshot: needless,
  close: async () => {},
};

const stoppedTimers: Pick<Clock, 'after' | 'nextTurn'> = {
  after: () => ({ cancel: () => {} }),
  nextTurn: () => {},
};

/** Its time passes only when it is told to. */
class StandingClock implements Clock {
  #now = 0;
  readonly #timers = new Set<{ readonly at: number; run(): void }>();
  readonly nextTurn = stoppedTimers.nextTurn;

  now(): Instant {
    return this.#now as Instant;
  }

  after(delayMs: number, run: () => void): Timer {
    const timer = { at: this.#now + delayMs, run };
    this.#timers.add(timer);
    return { cancel: () => void this.#timers.delete(timer) };
  }

  pass(ms: number): void {
    this.#now += ms;
    for (const timer of [...this.#timers]) {
      if (timer.at <= this.#now && this.#timers.delete(timer)) timer.run();
    }
  }
}
