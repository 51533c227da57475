import { encodeFrames, type Page } from '../../src/protocol/commands.ts';
import { SqlStateMachine } from '../../src/replica/state-machine.ts';
import { emptyDatabasePage } from '../../src/vfs/page-one.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { FakeConsensus } from '../support/fake-consensus.ts';

/** A clock that counts its timers, and the event loop turns that long tasks ask for. */
export class TurnClock extends VirtualClock {
  turns = 0;
  timers = 0;

  override after(delayMs: number, run: () => void) {
    this.timers++;
    return super.after(delayMs, run);
  }

  override nextTurn(run: () => void): void {
    this.turns++;
    super.nextTurn(run);
  }
}

/** Builds page 1 with the given fields in its header. */
export function headerPage(pageCount: number, { counter = 1, free = 0, trunk = 0 } = {}): Page {
  const content = emptyDatabasePage();
  for (const [at, value] of [counter, pageCount, trunk, free].entries())
    content.writeUInt32BE(value, 24 + 4 * at);
  return { number: 1, content };
}

/** Creates a state machine whose proposals wait for `consensus.commit`. */
export function machineWithConsensus() {
  const clock = new TurnClock();
  const limits = { maxDatabases: 9, maxSpeculativeTransactions: 9, maxSpeculativePages: 99 };
  const machine = new SqlStateMachine({ clock, store: new PageStore(), limits, onStopped() {} });
  const consensus = new FakeConsensus();
  consensus.machine = machine;
  consensus.committing = false;
  machine.proposeTo(consensus);
  return {
    clock,
    machine,
    consensus,
    /** Applies another leader's transaction. */
    receive(name: string, pages = [headerPage(1)]): void {
      consensus.commitForeign(encodeFrames(name, pages));
    },
    /** Proposes a transaction that writes page 1. A page count of 0 drops the database. */
    propose(name: string, { content } = headerPage(1)): void {
      const replica = machine.open(name);
      const { memory } = replica.database.store;
      const slot = memory.take();
      memory.page(slot).set(content);
      machine.submit(replica.database.publish(new Map([[1, slot]]), 1));
      machine.close(replica);
    },
  };
}

/** Returns a promise together with the functions that settle it. */
export function gate() {
  let open = (): void => {};
  let fail = (_: Error): void => {};
  const promise = new Promise<void>((resolve, reject) => {
    open = resolve;
    fail = reject;
  });
  return { promise, open, fail };
}
