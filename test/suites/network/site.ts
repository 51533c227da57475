/**
 * Machines in network and mount namespaces, with no route out. They use glibc's resolver, and get
 * their names from dnsmasq. Machine N is `dbN.test`, and `db.test` resolves to all of them. Machine 0
 * runs the name servers and the clients.
 */
import { type ChildProcess, execFile, type StdioOptions, spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { directoryUntilExit, program } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { nightlyOnly } from '../../support/settings.ts';
import { suspend } from '../../support/suspend.ts';
import { until } from '../../support/until.ts';

const execute = promisify(execFile);
const root = join(import.meta.dirname, '../../..');
const dnsmasqPort = '5353';

/** The built client library. */
export const library = join(root, 'dist/js/client.js');

/** The options for a test that needs a site. */
export const needsSite = {
  skip: await execute('unshare', ['--net', '--mount', 'dnsmasq', '--version']).then(
    () => false,
    () => 'needs root and dnsmasq',
  ),
  timeout: 600_000,
};

/** Like `needsSite`, for a test that only the nightly run includes. */
export const nightlySite = { ...needsSite, skip: nightlyOnly.skip || needsSite.skip };

/** The last parts of special addresses. The resolver sorts those from 240 up first. */
export const hostNumbers = { firstNameServer: 53, secondNameServer: 54, refuses: 241, silent: 242 };

export const ipOf = (family: number, host: number) =>
  family === 4 ? `10.95.0.${host}` : `fd95::${host.toString(16)}`;

export interface SiteOptions {
  readonly tls?: boolean;
  readonly families?: readonly number[];
  readonly oneName?: boolean;
  /** Whether the servers listen on their names instead of a wildcard address. */
  readonly bindsName?: boolean;
}

/** The fate of all queries, of those at one name `server`, or of those with a `label`. */
export interface DnsFault {
  readonly delayMs?: number;
  readonly fails?: boolean;
  readonly isSilent?: boolean;
  readonly server?: string;
  readonly label?: string;
}

type Process = ChildProcess & { output: string };

let certificates: string | undefined;

export class Site {
  /** The records for `publish`: the machines, their families, and an address with no server. */
  readonly zone: {
    machines: number[];
    families: readonly number[];
    dead?: number;
    deadInShared?: boolean;
  };
  readonly list: readonly string[];
  readonly #options: SiteOptions;
  readonly #families: readonly number[];
  readonly #directory = directoryUntilExit();
  readonly #processes = new Set<Process>();
  /** For each machine, a process that holds its namespaces. */
  readonly #machines: Process[] = [];
  readonly #hosts = [hostNumbers.firstNameServer, 1, 2, 3, 4];
  readonly #servers = new Map<number, Process>();
  /** The rows written over HTTP. Their ids are negative, unlike the client's. */
  readonly #acknowledged: number[] = [];
  #lastId = 0;
  #dnsmasq: Process;
  #proxy: Process;
  #application: Process;

  static async open(t: { teardown(run: () => unknown): void }, options: SiteOptions = {}) {
    const site = new Site(options);
    t.teardown(() => Promise.all([...site.#processes].map(end)));
    if (options.tls && certificates === undefined) {
      const cwd = directoryUntilExit();
      await execute(
        ...outside(program, ['cert', 'init', ...[1, 2, 3, 4].map((n) => `db${n}.test`)]),
        { cwd },
      );
      certificates = join(cwd, 'dqlited-certs');
    }
    for (const n of site.#hosts.keys()) await site.#addMachine(n);
    await site.#startServices();
    return site;
  }

  private constructor(options: SiteOptions) {
    this.#options = options;
    this.#families = options.families ?? [4];
    this.zone = { machines: [1, 2, 3], families: this.#families };
    this.list = options.oneName ? ['db.test:9001'] : [1, 2, 3].map((n) => `db${n}.test:9001`);
  }

  get running(): number[] {
    return [...this.#servers.keys()];
  }

  /** Returns what a server has printed since its last start. */
  log(n: number): string {
    return this.#servers.get(n).output;
  }

  dataDir(n: number): string {
    return join(this.#directory, `data${n}`);
  }

  /** Replaces the content of a file in a machine's /etc. */
  writeEtc(n: number, name: string, text: string): void {
    writeFileSync(join(this.#directory, `${name}${n}`), `${text}\n`);
  }

  /** Makes the resolvers wait for minutes. Their timeouts do not follow the test clock. */
  lengthenDnsTimeouts(): void {
    const text = `${this.#resolvConf}\noptions timeout:30 attempts:5`;
    for (const n of this.#hosts.keys()) this.writeEtc(n, 'resolv.conf', text);
  }

  /** Makes the name server serve `zone`, with the machines' current addresses. */
  async publish(): Promise<void> {
    const { dead, deadInShared, families, machines } = this.zone;
    const records = (host, name) => families.map((family) => `${ipOf(family, host)} ${name}\n`);
    const lines = machines.flatMap((n) => [
      ...records(this.#hosts[n], `db${n}.test db.test`),
      ...(dead ? records(dead, `db${n}.test`) : []),
    ]);
    if (deadInShared) lines.push(...records(dead, 'db.test'));
    writeFileSync(join(this.#directory, 'zone'), lines.join(''));
    this.#dnsmasq.output = '';
    this.#dnsmasq.kill('SIGHUP');
    await this.#untilZoneIsRead();
  }

  async setDns(fault: DnsFault): Promise<void> {
    await call(this.#proxy, fault);
  }

  /** Starts a server. `flags` replace those that give its address and its cluster. */
  start(n: number, flags = ['--address', `db${n}.test:9001`, '--cluster', this.list.join()]): void {
    const { bindsName, tls } = this.#options;
    const any = this.#families.includes(4) ? '0.0.0.0:9001' : '[::]:9001';
    const args = [
      ...['start', '--data-dir', this.dataDir(n), '--http', '127.0.0.1:9080', ...flags],
      ...(bindsName ? [] : ['--listen', any]),
      ...(tls ? ['--tls-dir', join(certificates, `db${n}.test`)] : ['--insecure']),
    ];
    this.#servers.set(n, this.#spawnOn(n, [program, ...args]));
  }

  /** Publishes the names, and starts three servers under load. */
  async form(): Promise<void> {
    await this.publish();
    for (const n of [1, 2, 3]) this.start(n);
    await this.startLoad();
  }

  /** Waits for the cluster, and starts a client that writes twenty times a second. */
  async startLoad(): Promise<void> {
    const create = 'CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY)';
    await this.untilStarted();
    await this.#poll('a table', async () => (await this.#request(1, '/app', create)).ok);
    await this.application('startLoad', this.list);
  }

  async kill(n: number): Promise<void> {
    this.#expectNoCrash();
    await this.discard(n);
  }

  /** Like `kill`, for a server that may have exited by itself. */
  async discard(n: number): Promise<void> {
    const server = this.#servers.get(n);
    this.#servers.delete(n);
    await end(server);
  }

  signal(n: number, signal: NodeJS.Signals): void {
    const server = this.#servers.get(n);
    if (signal === 'SIGSTOP') suspend(server.pid);
    else server.kill(signal);
  }

  loseDisk(n: number): void {
    rmSync(this.dataDir(n), { recursive: true });
  }

  /** Gives a machine new addresses, without telling DNS. */
  async renumber(n: number): Promise<void> {
    this.#hosts[n] += 10;
    await this.#ip(n, ['address flush dev eth0 scope global', ...this.#addressing(this.#hosts[n])]);
  }

  /** Runs a command on a machine, until it exits. */
  async run(n: number, ...command: string[]): Promise<{ code: number; output: string }> {
    const child = this.#spawnOn(n, command);
    const [code] = await once(child, 'close');
    return { code, output: child.output };
  }

  /** Makes one of the calls in application.mjs. */
  application(...message: unknown[]) {
    return call(this.#application, message);
  }

  /** Counts the acknowledged writes, and lists those that the database lacks. */
  audit(): Promise<{ acknowledged: number; lost: number[] }> {
    return this.application('audit', this.#acknowledged);
  }

  async leader(): Promise<number> {
    let leader: number | undefined;
    await this.#poll('a leader', async () => {
      for (const n of this.running) {
        if (/^dqlited_raft_is_leader 1/m.test((await this.#request(n, '/metrics')).body))
          leader = n;
      }
      return leader !== undefined;
    });
    return leader;
  }

  untilStarted(): Promise<void> {
    return this.until('the servers to start', () =>
      this.running.every((n) => /^ready/m.test(this.log(n))),
    );
  }

  /** Waits until the cluster can lose a voter, which takes every server reaching the voters. */
  async untilRedundant(): Promise<void> {
    for (const n of this.running) {
      await this.#poll(`db${n} to reach three working voters`, async () => {
        const { ok, body } = await this.#request(n, '/api/overview');
        return ok && JSON.parse(body).survives > 0;
      });
    }
  }

  /** Waits for a write through each of `servers`, through any other ready one, and by the client. */
  async untilWritable(servers = this.running): Promise<void> {
    const { writes } = await this.application('load');
    for (const n of this.running) {
      await this.#poll(`a write through db${n}`, async () => {
        if (!servers.includes(n) && !(await this.#request(n, '/readyz')).ok) return true;
        const id = --this.#lastId;
        const { ok } = await this.#request(n, '/app', `INSERT INTO t VALUES (${id})`);
        if (ok) this.#acknowledged.push(id);
        return ok;
      });
    }
    await this.#untilWrites(writes + 2);
  }

  /** Lets the client make `count` more writes. */
  async work(count: number): Promise<void> {
    await this.#untilWrites((await this.application('load')).writes + count);
  }

  /** Waits for a condition, and fails as soon as a server has exited. */
  until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const logs = () => this.running.map((n) => `db${n}:\n${this.log(n).slice(-2000)}`).join('\n');
    return until(
      () => {
        this.#expectNoCrash();
        return condition();
      },
      () => `${what}\n${logs()}`,
    );
  }

  /** Like `until`, but slower, because each request of `condition` starts a process. */
  #poll(what: string, condition: () => Promise<boolean>): Promise<void> {
    return this.until(what, async () => (await condition()) || pause(250, false));
  }

  #untilWrites(count: number): Promise<void> {
    return this.until(
      "the client's writes",
      async () => (await this.application('load')).writes >= count,
    );
  }

  #expectNoCrash(): void {
    for (const [n, { exitCode, output, signalCode }] of this.#servers) {
      const ending = signalCode ?? exitCode;
      if (ending !== null) throw new Error(`db${n} has ended with ${ending}:\n${output}`);
    }
  }

  /** Sends a request from the server's own machine, since plain HTTP serves no other. */
  async #request(n: number, path: string, sql?: string) {
    const { tls } = this.#options;
    const file = (name: string) => join(certificates, 'ops', name);
    const { code, output } = await this.run(
      n,
      ...'curl --silent --fail --noproxy * --max-time 10 --resolve dqlited:9080:127.0.0.1'.split(
        ' ',
      ),
      ...(tls
        ? ['--cacert', file('ca.crt'), '--cert', file('tls.crt'), '--key', file('tls.key')]
        : []),
      ...(sql === undefined ? [] : ['--data-binary', sql]),
      `${tls ? 'https://dqlited' : 'http://127.0.0.1'}:9080${path}`,
    );
    return { ok: code === 0, body: output };
  }

  get #resolvConf(): string {
    return ['search test', ...this.#nameServers.map((ip) => `nameserver ${ip}`)].join('\n');
  }

  get #nameServers(): string[] {
    const { firstNameServer, secondNameServer } = hostNumbers;
    return [firstNameServer, secondNameServer].map((host) => ipOf(this.#families[0], host));
  }

  async #addMachine(n: number): Promise<void> {
    const order = ['fd95::f0/124 90', '::ffff:10.95.0.240/124 80', '::/0 40', '::ffff:0:0/96 10'];
    const files = {
      hosts: '127.0.0.1 localhost',
      'nsswitch.conf': 'hosts: files dns',
      'resolv.conf': this.#resolvConf,
      'gai.conf': order.map((rule) => `precedence ${rule}`).join('\n'),
    };
    for (const [name, text] of Object.entries(files)) this.writeEtc(n, name, text);
    const mounts = Object.keys(files).map((name) => `mount --bind ${name}${n} /etc/${name}`);
    const script = [...mounts, 'echo isolated', 'exec cat'].join(' && ');
    const holder = this.#spawn(['unshare', '--net', '--mount', 'sh', '-c', script]);
    await until(
      () => holder.output === 'isolated\n',
      () => holder.output,
    );
    this.#machines[n] = holder;
    const cable = [
      `link add port${n} type veth peer name eth0 netns ${holder.pid}`,
      `link set port${n} master eth0 up`,
    ];
    await this.#ip(
      0,
      n === 0 ? ['link add eth0 address 02:00:00:00:00:01 type bridge mcast_snooping 0'] : cable,
    );
    const hosts = [
      this.#hosts[n],
      ...(n === 0 ? [hostNumbers.secondNameServer, hostNumbers.refuses] : []),
    ];
    await this.#ip(n, [
      'link set lo up',
      'link set eth0 up',
      ...hosts.flatMap((host) => this.#addressing(host)),
    ]);
  }

  /** Packets for the silent address go to a network card that does not exist. */
  #addressing(host: number): string[] {
    return this.#families.flatMap((family) => [
      `address add ${ipOf(family, host)}/${family === 4 ? '24' : '64 nodad'} dev eth0`,
      `neighbour replace ${ipOf(family, hostNumbers.silent)} lladdr 02:00:00:00:00:02 dev eth0`,
    ]);
  }

  async #ip(n: number, commands: readonly string[]): Promise<void> {
    const child = this.#spawnOn(n, ['ip', '-batch', '-']);
    child.stdin.end(`${commands.join('\n')}\n`);
    const [code] = await once(child, 'close');
    if (code !== 0) throw new Error(child.output);
  }

  async #startServices(): Promise<void> {
    const zone = join(this.#directory, 'zone');
    writeFileSync(zone, '');
    const flags = `--no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --port=${dnsmasqPort}`;
    this.#dnsmasq = this.#spawnOn(0, ['dnsmasq', ...flags.split(' '), `--addn-hosts=${zone}`]);
    const node = (file: string, ...args: string[]) =>
      this.#spawnOn(
        0,
        [process.execPath, join(import.meta.dirname, file), ...args],
        ['pipe', 'pipe', 'pipe', 'ipc'],
      );
    this.#proxy = node('dns-proxy.mjs', dnsmasqPort, ...this.#nameServers);
    this.#application = node(
      'application.mjs',
      library,
      ...(this.#options.tls ? [join(certificates, 'ops')] : []),
    );
    await this.#untilZoneIsRead();
    await this.setDns({});
  }

  #untilZoneIsRead(): Promise<void> {
    return until(
      () => /read .*zone/.test(this.#dnsmasq.output),
      () => this.#dnsmasq.output,
    );
  }

  #spawnOn(n: number, command: readonly string[], stdio?: StdioOptions): Process {
    return this.#spawn(
      ['nsenter', '--net', '--mount', '--wd', `--target=${this.#machines[n].pid}`, ...command],
      stdio,
    );
  }

  #spawn(command: readonly string[], stdio: StdioOptions = 'pipe'): Process {
    const withParent = outside('setpriv', ['--pdeathsig', 'KILL', ...command]);
    const child = Object.assign(spawn(...withParent, { cwd: this.#directory, stdio }), {
      output: '',
    });
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (bytes) => {
        child.output += bytes;
      });
    }
    this.#processes.add(child);
    return child.once('exit', () => this.#processes.delete(child));
  }
}

async function end(child: Process): Promise<void> {
  if (child.kill('SIGKILL')) await once(child, 'exit');
}

/** Sends a message to a child, and returns its reply. */
async function call(child: Process, message: object) {
  const gone = new AbortController();
  const abort = () => gone.abort();
  child.once('close', abort).send(message, (error) => error && abort());
  try {
    return (await once(child, 'message', gone))[0];
  } catch {
    throw new Error(
      `a process has ended with ${child.signalCode ?? child.exitCode}:\n${child.output}`,
    );
  } finally {
    child.off('close', abort);
  }
}
