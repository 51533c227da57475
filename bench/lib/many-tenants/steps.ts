/** Servers that are filled with tenants, and what each step of an operator's work costs them. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { connectCluster } from '../../../src/client/index.ts';
import { directoryUntilExit, program } from '../../../test/support/daemon.ts';
import { number } from '../comparison/table.ts';
import { addTemplate } from './sign-up.ts';
import { forEach, patienceMs, print, type Site, startSite } from './site.ts';

const callsAtOnce = 32;
const fillSteps = 10;
const mebibyte = 2 ** 20;

export interface StepsOptions {
  readonly servers: number;
  /** The servers' `--memory`. */
  readonly memory: string | undefined;
  readonly restMs: number;
}

export class Steps {
  readonly site: Site;
  /** The module that makes a server record its long turns. */
  readonly probe: string;
  readonly #turns: string;
  readonly #restMs: number;
  #count = 0;
  #peakMiB = 0;
  #longestMs = 0;

  static async start({ servers, memory, restMs }: StepsOptions): Promise<Steps> {
    const turns = join(directoryUntilExit(), 'turns');
    const probe = new URL('../growth/probe.mjs', import.meta.url);
    probe.search = String(new URLSearchParams({ turns, aheadMs: '0' }));
    // A line for each sign-up would fill the log that is kept, and hide the cause of a failure.
    const flags = ['--max-databases', '1000000', '--log-level', 'warn'];
    if (memory) flags.push('--memory', memory);
    const site = await startSite(servers, { preload: probe.href, flags });
    return new Steps(site, probe.href, turns, restMs);
  }

  private constructor(site: Site, probe: string, turns: string, restMs: number) {
    this.site = site;
    this.probe = probe;
    this.#turns = turns;
    this.#restMs = restMs;
  }

  /** Prints what `work` costs. A failure is printed too, so that it does not waste the filling. */
  async run(title: string, work: () => Promise<unknown>, per = 1): Promise<void> {
    writeFileSync(this.#turns, '');
    const [used, startedAt] = [this.site.meter(), performance.now()];
    await work().catch((error: unknown) => {
      print(`${title} FAILED: ${error}`);
      for (const { process } of this.site.servers.nodes) print(process.log().slice(-4000));
      process.exitCode = 1;
    });
    const seconds = (performance.now() - startedAt) / 1000;
    const turnsMs = readFileSync(this.#turns, 'utf8').split('\n').map(Number);
    const longestMs = turnsMs.reduce((longest, ms) => Math.max(longest, ms));
    const { cpuMs, megabytes } = used.usage();
    const peakMiB = (megabytes * 1e6) / mebibyte;
    this.#longestMs = Math.max(this.#longestMs, longestMs);
    this.#peakMiB = Math.max(this.#peakMiB, peakMiB);
    const resident = this.site.servers.running.map(({ process }) => process.residentBytes());
    const figures = [
      `${number(seconds)} s`,
      `CPU ${number(cpuMs / per)} ms${per === 1 ? '' : ' each'}`,
      `longest turn ${number(longestMs)} ms`,
      `peak ${number(peakMiB)} MiB`,
      `afterwards ${resident.map((bytes) => number(bytes / mebibyte)).join(', ')} MiB`,
    ];
    print(`${title}: ${figures.join('; ')}`);
  }

  /** Creates the template, and `count` copies of it. */
  async fill(count: number): Promise<void> {
    await addTemplate(this.site);
    // The clients would wait for a dead server for a long time.
    const watch = setInterval(() => {
      const dead = this.site.servers.nodes.find(({ process }) => !process.running)?.process;
      if (dead !== undefined)
        throw new Error(`a server ${dead.ending}: ${dead.log().slice(-8000)}`);
    }, 1000);
    while (this.#count < count) {
      const first = this.#count;
      const size = Math.min(Math.ceil(count / fillSteps), count - first);
      this.#count += size;
      await this.run(
        `sign-ups up to ${this.#count}`,
        () => addTenants(this.site, first, size),
        size,
      );
    }
    clearInterval(watch);
  }

  rest(): Promise<void> {
    return this.run('a rest', () => sleep(this.#restMs));
  }

  /** Runs everything that reports on all databases. */
  async inspect(): Promise<void> {
    const { client, servers } = this.site;
    const flags = ['-s', servers.addresses.join(), '--timeout', String(patienceMs)];
    const command = (...args: string[]) =>
      promisify(execFile)(program, [...args, ...flags], { maxBuffer: 1 << 30 });
    const checkCount = (listed: number): void => {
      // The template is listed too.
      if (listed !== this.#count + 1) throw new Error(`${listed} databases were listed`);
    };
    await this.run('dqlited status', () => command('status'));
    await this.run('dqlited database list', async () => {
      const { stdout } = await command('database', 'list');
      checkCount(stdout.trimEnd().split('\n').length - 1);
    });
    await this.run("a page of the client's list, by name and by size", async () => {
      for (const sort of ['name', 'size'] as const) await client.list({ sort }).next();
    });
    await this.run('metrics', async () => {
      const response = await fetch(`http://${(await servers.leader()).address}/metrics`);
      if (!response.ok) throw new Error(await response.text());
      await response.arrayBuffer();
    });
  }

  async restart(): Promise<void> {
    const { servers } = this.site;
    await servers.kill();
    await this.run('a restart of all after a kill, until the first write', async () => {
      await Promise.all(servers.nodes.map((node) => servers.start(node)));
      await this.firstWrite();
    });
  }

  readSome(): Promise<void> {
    return this.run('reading 1000 tenants', () =>
      forEach(1000, callsAtOnce, async (i) => {
        const tenant = this.site.client.database(`tenant-${Math.floor((i * this.#count) / 1000)}`);
        const rows = await tenant.query('SELECT text FROM notes WHERE id = 1');
        if (rows.length !== 1) throw new Error('a tenant has lost its row');
      }),
    );
  }

  /** Uses a new client, because an old one may be pausing between its attempts. */
  async firstWrite(): Promise<void> {
    const { addresses } = this.site.servers;
    const client = await connectCluster({ servers: addresses, timeoutMs: patienceMs });
    const write = () => client.database('tenant-0').exec('UPDATE notes SET due = random()');
    try {
      // The first leader may not last, and its writers may have to wait for a checkpoint.
      await patiently(async () => void (await write()));
    } finally {
      client.close();
    }
  }

  async stop(): Promise<void> {
    print(
      `all steps: longest turn ${number(this.#longestMs)} ms; peak ${number(this.#peakMiB)} MiB`,
    );
    await this.site.stop();
  }
}

/** A leader change leaves the outcome of a copy open, so that copy is repeated. */
export function addTenants({ client }: Site, first: number, count: number): Promise<void> {
  return forEach(count, callsAtOnce, async (i) => {
    const name = `tenant-${first + i}`;
    try {
      await client.copy('template', name);
    } catch (error) {
      print(`repeating the sign-up of ${name}: ${error}`);
      await client.configure(name).catch(() => client.copy('template', name));
    }
  });
}

/** Repeats a wait whose own time limit suits the small clusters of tests. */
export async function patiently(wait: () => Promise<void>): Promise<void> {
  for (const deadline = performance.now() + patienceMs; ; ) {
    try {
      return await wait();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
  }
}
