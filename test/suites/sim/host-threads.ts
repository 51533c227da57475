import type { Random } from '../../../src/base/random.ts';
import type { RaftRequests } from '../../../src/cluster/consensus/raft-consensus.ts';
import { type DrivenByRaft, MachineEnd } from '../../../src/cluster/raft-thread/machine-end.ts';
import { NodeEnd, type RemoteNodeDependencies } from '../../../src/cluster/raft-thread/node-end.ts';
import { services } from '../../../src/cluster/raft-thread/services.ts';
import { SharedLeaderLease } from '../../../src/cluster/raft-thread/shared-leader-lease.ts';
import { ThreadRequests } from '../../../src/cluster/raft-thread/thread-requests.ts';
import { Channel } from '../../../src/runtime/rpc/channel.ts';
import type { HostClock } from './host-clock.ts';
import type { RaftProcess } from './network.ts';
import { type PortOptions, SimulatedPort } from './simulated-port.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** The threads of a host that runs Raft on a separate thread. */
export interface Threads {
  readonly raft: RaftProcess;
  /** Delays all messages from Raft to the main thread by the given time. */
  readonly holdUp: (byMs: number) => void;
  /** Stops injecting long message delays on both threads. */
  readonly calm: () => void;
}

export interface ThreadsDependencies {
  readonly clocks: {
    readonly world: VirtualClock;
    readonly main: HostClock;
    readonly raft: HostClock;
  };
  readonly random: Random;
  readonly port: PortOptions;
  /** Creates the main-thread side, which Raft drives and which sends requests to Raft. */
  readonly createMachine: (requests: RaftRequests) => DrivenByRaft;
  readonly createRaft: (deps: RemoteNodeDependencies) => RaftProcess;
}

/** Connects Raft to the main thread as the real server does. Only the message port is simulated. */
export function connectThreads(deps: ThreadsDependencies): Threads {
  const { clocks, random, createMachine, createRaft } = deps;
  const port = new SimulatedPort(clocks.world, [clocks.main, clocks.raft], random, deps.port);
  const main = new Channel(port, clocks.main);
  const raft = new Channel(port.other, clocks.raft);
  const lease = new SharedLeaderLease(clocks.main);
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
