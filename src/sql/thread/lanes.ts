import type { ThreadStore } from '../../vfs/versions/database-view.ts';
import { Lane } from './lane.ts';
import type { Assignment, ToSqlThread } from './messages.ts';
import { RunningJob, type ThreadContext, type ThreadDependencies } from './running-job.ts';
import { WarmConnections } from './warm-connections.ts';

/** The number of closed lanes whose memory is kept for later ones. */
const maxSpareLanes = 2;

/** The entry to an SQL thread. It runs one job at a time, each in its lane. */
export class Lanes {
  readonly #deps: ThreadDependencies;
  readonly #context: ThreadContext;
  readonly #newStore: () => ThreadStore;
  readonly #connections: WarmConnections;
  readonly #lanes = new Map<number, Lane>();
  readonly #spares: Lane[] = [];
  /** A read that is waiting for its client. */
  #paused: RunningJob | undefined;

  constructor(deps: ThreadDependencies, newStore: () => ThreadStore) {
    this.#deps = deps;
    this.#context = { ...deps, stop: new Int32Array(1), isTainted: false };
    this.#newStore = newStore;
    this.#connections = new WarmConnections(deps.engine, deps.pages, newStore());
  }

  handle(message: ToSqlThread): void {
    if (message.type === 'run') this.#advance(this.#begin(message));
    else if (message.type === 'closeIdle') this.#connections.close(message.name);
    else if (message.type !== 'more') this.#release(message.lane, message.type === 'close');
    else if (this.#paused?.assignment.id === message.id) this.#advance(this.#paused);
  }

  #begin(assignment: Assignment): RunningJob {
    const { changes, lane: number, stop } = assignment;
    const { engine, pages, spillFile } = this.#deps;
    const lane =
      this.#lanes.get(number) ??
      this.#spares.pop() ??
      new Lane(engine, this.#connections, this.#newStore());
    this.#lanes.set(number, lane);
    if (stop !== undefined) this.#context.stop = stop;
    pages.follow(changes);
    const { memory } = lane.store;
    if (changes.spares !== undefined) memory.frames.addSpares(changes.spares);
    if (lane.transaction === undefined && memory.spillFile?.descriptor !== changes.spill)
      memory.spillFile = changes.spill === undefined ? undefined : spillFile?.(changes.spill);
    return new RunningJob(this.#context, lane, assignment);
  }

  #advance(job: RunningJob): void {
    this.#paused = job.advance() ? undefined : job;
    if (this.#paused === undefined && job.lane.transaction === undefined)
      this.#release(job.assignment.lane, false);
  }

  /** Rolls back a lane's transaction, and closes the lane unless it keeps a connection. */
  #release(number: number, closesConnection: boolean): void {
    const lane = this.#lanes.get(number);
    if (lane === undefined) return;
    lane.rollBack();
    if (lane.keepsConnection && !closesConnection) return;
    lane.closeConnection();
    this.#lanes.delete(number);
    if (this.#spares.length < maxSpareLanes) this.#spares.push(lane);
  }
}
