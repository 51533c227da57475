import type { Random } from '../../../src/base/random.ts';
import type { RaftOptions } from '../../../src/raft/options.ts';
import type { NetworkOptions } from './network.ts';
import type { ClientOptions } from './register-clients.ts';
import type { SqlTraits } from './sql-service.ts';
import type { Stage } from './stage.ts';
import { drawSettings, type WorldSettings } from './world-settings.ts';

/**
 * A directed test: a small, otherwise healthy cluster in which a script provokes a situation that
 * random faults rarely reach. The seed still determines every delay, and the same invariants apply.
 */
export interface Scenario {
  /**
   * The workload that the simulated cluster runs. Defaults to `registers`, a small key-value state
   * machine.
   */
  readonly kind?: WorldSettings['kind'];
  /** The number of servers, all of them voters. Defaults to three. */
  readonly servers?: number;
  /** Whether Raft has its own thread on each server. */
  readonly hasThreads?: true;
  /** Whether servers often pick the same election timeout. */
  readonly hasTies?: true;
  /** Whether some clients read from followers. */
  readonly hasFollowerReads?: true;
  /** Whether the run ends with the liveness check of outage.ts. */
  readonly endsWithOutage?: true;
  /** The rule from test/suites/serializability/rules.ts that concurrent transactions must preserve. */
  readonly rule?: string;
  /** How long to keep repeating the script. */
  readonly faultyMs?: number;
  readonly maxRestoreMs?: number;
  readonly raft?: Partial<RaftOptions>;
  readonly network?: Partial<NetworkOptions>;
  readonly clients?: Partial<ClientOptions>;
  readonly sql?: SqlTraits;
  /** One round of the script. Each round begins with a healthy cluster that has a leader. */
  readonly play?: (stage: Stage) => Promise<void>;
}

/**
 * Generates the settings of an ordinary seed, and overrides those that would interfere with the
 * script.
 */
export function scenarioSettings(random: Random, scenario: Scenario): WorldSettings {
  const { kind = 'registers', servers = 3, faultyMs = 1200, maxRestoreMs = 0 } = scenario;
  let drawn: WorldSettings;
  do drawn = drawSettings(random, kind);
  while (drawn.hosts.length < servers);
  const hosts = drawn.hosts.slice(0, servers);
  const members = {
    servers: hosts.map(({ id, address }) => ({ id, address, role: 'voter' as const })),
  };
  const port = scenario.hasThreads && { maxDelayMs: 2, busyPercent: 0, maxBusyMs: 0 };
  return {
    ...drawn,
    faultyMs,
    segmentBytes: kind === 'registers' ? 4096 : drawn.segmentBytes,
    ties: scenario.hasTies === true,
    hosts: hosts.map((host) => ({
      ...host,
      members,
      port,
      maxRestoreMs,
      maxDiskLatencyMs: 2,
      raft: { ...host.raft, ...scenario.raft },
    })),
    network: {
      ...drawn.network,
      kind: 'datagrams',
      lossPercent: 0,
      duplicatePercent: 0,
      slowPercent: 0,
      maxDelayMs: 2,
      ...scenario.network,
    },
    clients: {
      ...drawn.clients,
      clients: 1,
      registers: 1,
      maxThinkMs: 60,
      maxWords: 3,
      loyalPercent: 100,
      lossPercent: 0,
      ...scenario.clients,
    },
  };
}
