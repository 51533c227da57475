import type { Random } from '../../src/base/random.ts';
import type { RaftRequests } from '../../src/cluster/consensus/raft-consensus.ts';
import { type DrivenByRaft, MachineEnd } from '../../src/cluster/raft-thread/machine-end.ts';
import { NodeEnd, type RemoteNodeDependencies } from '../../src/cluster/raft-thread/node-end.ts';
import { services } from '../../src/cluster/raft-thread/services.ts';
import { SharedLease } from '../../src/cluster/raft-thread/shared-lease.ts';
import { ThreadRequests } from '../../src/cluster/raft-thread/thread-requests.ts';
import { Channel } from '../../src/threads/channel.ts';
import type { HostClock } from './host-clock.ts';
import type { RaftProcess } from './network.ts';
import { type PortOptions, SimulatedPort } from './simulated-port.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** A host whose Raft has a thread of its own. */
export interface Threads {
  readonly raft: RaftProcess;
  /** The main thread does not see any message of Raft for this time. */
  readonly holdUp: (byMs: number) => void;
  /** From now on no thread is busy for long. */
  readonly calm: () => void;
}

/** What the threads connect. */
export interface ThreadsDependencies {
  readonly clocks: {
    readonly world: VirtualClock;
    readonly main: HostClock;
    readonly raft: HostClock;
  };
  readonly random: Random;
  readonly port: PortOptions;
  /** Makes what Raft drives on the main thread, and what sends requests to Raft. */
  readonly createMachine: (requests: RaftRequests) => DrivenByRaft;
  readonly createRaft: (deps: RemoteNodeDependencies) => RaftProcess;
}

/** Connects Raft with the main thread as the server does. Only the port between the two threads is simulated. */
export function connectThreads(deps: ThreadsDependencies): Threads {
  const { clocks, random, createMachine, createRaft } = deps;
  const port = new SimulatedPort(clocks.world, [clocks.main, clocks.raft], random, deps.port);
  const main = new Channel(port, clocks.main);
  const raft = new Channel(port.other, clocks.raft);
  const lease = new SharedLease(clocks.main);
  const machine = createMachine(new ThreadRequests(main, lease));
  main.serve(services.machine, new MachineEnd(main, machine));
  const nodeEnd = new NodeEnd({
    channel: raft,
    lease,
    createNode: createRaft,
  });
  raft.serve(services.node, nodeEnd);
  return {
    raft: nodeEnd.node,
    holdUp: (byMs) => port.holdUp(byMs),
    calm: () => {
      port.calm();
      port.other.calm();
    },
  };
}
