import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Failure } from '../../base/errors.ts';
import { anySignal } from '../../base/signals.ts';
import { ClientError } from '../../wire/client-error.ts';
import { Cluster } from '../../wire/queries/cluster.ts';
import type { Terminal } from '../output/terminal.ts';
import { DemoServer } from './server.ts';

type Environment = Terminal['environment'];

const serverCount = 3;
const firstPort = 9101;
const lastPort = 9991;
const portStep = 10;
/**
 * The demo's servers share one machine, so they can assume a low network latency of 50 ms. The
 * election timeout is 15 times the latency, or 0.75 s.
 */
const serverFlags = ['--network-latency', '50', '--role-interval', '200', '--log-level', 'error'];
const startTimeoutMs = 60_000;
const pollMs = 50;

/** A three-server cluster on 127.0.0.1, with its data in a temporary directory. */
export class DemoCluster {
  readonly servers: readonly DemoServer[];
  readonly #directory: string;

  private constructor(directory: string, ports: readonly number[], environment: Environment) {
    const addresses = ports.map((port) => `127.0.0.1:${port}`);
    this.#directory = directory;
    this.servers = addresses.map((address, i) => {
      const flags = i === 0 ? serverFlags : [...serverFlags, '--join', String(addresses[0])];
      return new DemoServer({ id: i + 1, address, directory }, flags, environment);
    });
  }

  /**
   * Starts the cluster, and resolves when all three servers are voters.
   * @throws Failure if a server doesn't start
   */
  static async start(environment: Environment, signal: AbortSignal): Promise<DemoCluster> {
    const ports = await claimPorts();
    const directory = await mkdtemp(join(tmpdir(), 'dqlited-demo-')).catch((error: Error) => {
      throw new Failure(
        `the demo cannot create its directory; choose another location with TMPDIR: ${error.message}`,
      );
    });
    const cluster = new DemoCluster(directory, ports, environment);
    try {
      for (const server of cluster.servers) server.start();
      await cluster.#untilVoters(anySignal([signal, AbortSignal.timeout(startTimeoutMs)]));
      return cluster;
    } catch (error) {
      await cluster.close();
      throw error;
    }
  }

  get addresses(): string[] {
    return this.servers.map(({ address }) => address);
  }

  /** Kills the server with this id, or restarts it if it is dead. */
  toggle(id: number): void {
    const server = this.servers.find((one) => one.id === id);
    if (server?.processId === undefined) server?.start();
    else void server.kill();
  }

  /**
   * Restarts the dead servers if the quorum is lost, since nothing can be read without a quorum.
   * Returns true if it restarted any.
   */
  startMajority(): boolean {
    const dead = this.servers.filter(({ processId }) => processId === undefined);
    if (dead.length < serverCount / 2) return false;
    for (const server of dead) server.start();
    return true;
  }

  /** Kills all servers and removes their data. */
  async close(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.kill()));
    await rm(this.#directory, { recursive: true, force: true });
  }

  async #untilVoters(signal: AbortSignal): Promise<void> {
    const cluster = new Cluster(this.addresses);
    for (;;) {
      const ended = this.servers.find(({ processId }) => processId === undefined);
      if (ended !== undefined) {
        const reason = ended.lastLogMessage() || 'its process was killed';
        throw new Failure(`server ${ended.id} of the demo did not start: ${reason}`);
      }
      try {
        const { members } = await cluster.members(signal);
        if (members.filter(({ role }) => role === 'voter').length === serverCount) return;
      } catch (error) {
        if (!(error instanceof ClientError) || signal.aborted) throw error;
      }
      await pause(pollMs);
    }
  }
}

/**
 * Finds three consecutive free ports. Until it exits, this process listens on the next port, which
 * keeps other demos out of the range while its servers are starting or dead.
 */
export async function claimPorts(): Promise<number[]> {
  for (let first = firstPort; first < lastPort; first += portStep) {
    const claim = await listenOn(first + serverCount);
    if (claim === undefined) continue;
    const ports = Array.from({ length: serverCount }, (_, i) => first + i);
    const free = await Promise.all(ports.map(isFree));
    if (free.every(Boolean)) {
      claim.unref();
      return ports;
    }
    claim.close();
  }
  throw new Failure(`the demo could not find three free ports from ${firstPort} to ${lastPort}`);
}

async function isFree(port: number): Promise<boolean> {
  const server = await listenOn(port);
  if (server === undefined) return false;
  await new Promise((resolve) => server.close(resolve));
  return true;
}

function listenOn(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', () => resolve(undefined));
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}
