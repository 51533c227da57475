import type { Host } from './host.ts';
import type { Scenario } from './scenario.ts';
import type { Stage } from './stage.ts';
import { electionTimeoutMs, fixedTiming } from './world-settings.ts';

const onlyReaders = { readPercent: 100 };
const slow = { ...fixedTiming(1.5 * electionTimeoutMs), heartbeatMs: 5 };
const fast = fixedTiming(0.2 * electionTimeoutMs);

/** Scenarios with lost disks, unequal timing and suspended machines. */
export const machineScenarios = {
  'a follower loses its disk while the other one lags': {
    async play(stage) {
      const [leader, lagging, wiped] = await castWhenRepaired(stage);
      stage.separate(leader, lagging);
      await stage.keep(30, () => stage.write(leader));
      leader.crash('power cut');
      stage.machines.loseDisk(wiped);
      wiped.start();
      await stage.untilLeads(lagging);
    },
  },
  'a deposed leader reaches a server that has lost its disk': {
    async play(stage) {
      const [deposed, first, second] = await castWhenRepaired(stage);
      const leader = await electWhileSuspended(stage, deposed, first, second);
      const wiped = leader === first ? second : first;
      stage.machines.loseDisk(wiped);
      stage.network.heal();
      stage.separate(leader, deposed, wiped);
      wiped.start();
      await stage.wait(30);
      deposed.paused = false;
      await stage.keep(electionTimeoutMs, () => stage.write(deposed));
    },
  },
  'a leader is suspended until another one is elected': {
    clients: onlyReaders,
    async play(stage) {
      const [deposed, first, second] = stage.cast();
      await electWhileSuspended(stage, deposed, first, second);
      deposed.paused = false;
      await stage.keep(30, () => stage.clients.probe(deposed.id));
    },
  },
  'a leader with longer timeouts than its followers is cut off': {
    clients: onlyReaders,
    raft: slow,
    async play(stage) {
      const [leader, ...followers] = stage.cast();
      restartFast(stage, followers);
      await stage.wait(2 * electionTimeoutMs);
      stage.separate(leader, ...followers);
      await stage.untilLeads(...followers);
    },
  },
  'the followers of a leader restart with shorter timeouts': {
    clients: onlyReaders,
    raft: { ...slow, ...fixedTiming(3 * electionTimeoutMs) },
    async play(stage) {
      const [leader, ...followers] = stage.cast();
      stage.separate(leader, ...followers);
      restartFast(stage, followers);
      await stage.untilLeads(...followers);
    },
  },
} satisfies Record<string, Scenario>;

async function castWhenRepaired(stage: Stage): Promise<[Host, Host, Host]> {
  await stage.until(() => stage.machines.unrepaired === undefined);
  return stage.cast();
}

/** Suspends `leader` until a successor has acknowledged a write, and returns that successor. */
async function electWhileSuspended(stage: Stage, leader: Host, ...others: Host[]): Promise<Host> {
  stage.separate(leader, ...others);
  leader.suspend();
  const successor = await stage.untilLeads(...others);
  await stage.keep(20, () => stage.write(successor));
  return successor;
}

function restartFast(stage: Stage, hosts: readonly Host[]): void {
  for (const host of hosts) {
    host.timing = fast;
    stage.restart(host, 'kill');
  }
}
