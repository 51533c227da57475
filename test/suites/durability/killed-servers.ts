import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Random } from '../../../src/base/random.ts';
import { startDaemon } from '../../support/daemon.ts';
import { lastingPort } from '../../support/ports.ts';
import type { ServerProcess } from '../../support/server-process.ts';

/** A cluster member that is restarted after it is killed. */
interface Member {
  readonly id: number;
  readonly directory: string;
  process: ServerProcess;
}

/** A single server or a cluster that is killed repeatedly. */
export class KilledServers {
  readonly #members: Member[] = [];
  readonly #flags: readonly string[];

  private constructor(flags: readonly string[]) {
    this.#flags = flags;
  }

  /** Starts `count` servers, each with its own data directory under `base`. */
  static async start(
    count: number,
    base: string,
    flags: readonly string[],
  ): Promise<KilledServers> {
    const servers = new KilledServers(flags);
    for (let id = 1; id <= count; id++) {
      const directory = join(base, `server-${id}`);
      mkdirSync(directory, { recursive: true });
      const joining = id === 1 ? [] : ['--join', servers.addresses.join()];
      const port = await lastingPort();
      const process = await startDaemon({ id, directory, port, flags: [...flags, ...joining] });
      servers.#members.push({ id, directory, process });
    }
    return servers;
  }

  get addresses(): string[] {
    return this.#members.map(({ process }) => process.address);
  }

  get directories(): string[] {
    return this.#members.map(({ directory }) => directory);
  }

  get processes(): ServerProcess[] {
    return this.#members.map(({ process }) => process);
  }

  /** Kills and restarts either one server or all of them. */
  async killSome(random: Random): Promise<void> {
    const chosen = random.int(0, this.#members.length);
    const killed = this.#members.filter((_, i) => i === chosen || chosen === this.#members.length);
    await Promise.all(killed.map(({ process }) => process.kill()));
    await Promise.all(killed.map((member) => this.#startAgain(member)));
  }

  /** Stops a server, and restarts it with an empty data directory. */
  async replace(index: number): Promise<void> {
    const member = this.#members[index];
    if (member === undefined) throw new RangeError(`there is no server ${index}`);
    const others = this.addresses.filter((_, i) => i !== index);
    await member.process.stop();
    rmSync(member.directory, { recursive: true });
    mkdirSync(member.directory);
    await this.#startAgain(member, ['--join', others.join()]);
  }

  async stop(): Promise<void> {
    await Promise.all(this.processes.map((process) => process.stop()));
  }

  async #startAgain(member: Member, joining: readonly string[] = []): Promise<void> {
    const { id, directory } = member;
    const { port } = member.process;
    member.process = await startDaemon({
      id,
      directory,
      port,
      flags: [...this.#flags, ...joining],
    });
  }
}
