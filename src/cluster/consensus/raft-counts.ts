import { Histogram, type HistogramCounts } from '../../base/histogram.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Transition } from '../../raft/events.ts';

/** The Raft thread's counters since server startup. */
export type RaftCounts = {
  /** The number of elections in which this server was a candidate. */
  readonly elections: number;
  /** The number of times that this server has learned of a new leader. */
  readonly leaderChanges: number;
  /** The time that log appends took to become durable. */
  readonly appends: HistogramCounts;
  /** The total size of the appended entries. */
  readonly appendedBytes: number;
  /** The time that this server took to write its snapshots. */
  readonly snapshots: HistogramCounts;
  /** The number of snapshots received from a leader. */
  readonly receivedSnapshots: number;
};

const appendBucketsMs = [
  0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 10_000,
];
const snapshotBucketsMs = [10, 100, 1000, 10_000, 60_000, 600_000];

/** Counts events on the Raft thread for the metrics. */
export class RaftCounter {
  readonly appends = new Histogram(appendBucketsMs);
  readonly snapshots = new Histogram(snapshotBucketsMs);
  appendedBytes = 0;
  receivedSnapshots = 0;
  #elections = 0;
  #leaderChanges = 0;
  #state: Transition['state'] | undefined;
  #leader: ServerId | undefined;

  changed({ state, leader }: Transition): void {
    if (state === 'candidate' && this.#state !== 'candidate') this.#elections++;
    this.#state = state;
    if (leader === undefined || leader.id === this.#leader) return;
    this.#leader = leader.id;
    this.#leaderChanges++;
  }

  read(): RaftCounts {
    return {
      elections: this.#elections,
      leaderChanges: this.#leaderChanges,
      appends: this.appends.read(),
      appendedBytes: this.appendedBytes,
      snapshots: this.snapshots.read(),
      receivedSnapshots: this.receivedSnapshots,
    };
  }
}
