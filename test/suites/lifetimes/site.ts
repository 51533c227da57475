import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { Agent, type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import type { Test } from 'tap';
import { compactionRounds } from '../../../src/admin/compaction.ts';
import type { MemberCompaction } from '../../../src/protocol/compaction.ts';
import { hashPassword } from '../../../src/security/access/password-hash.ts';
import { Connection } from '../../../src/wire/connection.ts';
import { dialWithNode, loginIn } from '../../../src/wire/socket.ts';
import { daemonCommand } from '../../support/daemon.ts';
import { type Fault, FaultyProxy } from '../../support/faulty-proxy.ts';
import { steadyProgram } from '../../support/steady-clock.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { TokenSigner } from '../../support/tokens.ts';
import { until } from '../../support/until.ts';

/** The administrator's name and password, in the form that takes the place of a token. */
export const admin = 'ops:let me do it';

export interface HttpRequest {
  readonly method?: string;
  readonly path: string;
  readonly headers?: Record<string, string>;
  readonly body?: string | Buffer | object;
}

/** A command's process, and all that it has printed so far. */
export interface Running {
  readonly child: ChildProcess;
  readonly code: Promise<number | null>;
  output: string;
}

/** Three servers with logins, tokens, change feeds and an archive, and the clients that reach them. */
export class Site {
  readonly cluster: TestCluster;
  readonly archive: string;
  readonly #signer = new TokenSigner();
  readonly #t: Test;
  readonly #program: string;
  readonly #agent = new Agent({ keepAlive: true });
  #fileCount = 0;

  /** @param program the `dqlited` executable of the servers and the commands */
  static async start(t: Test, program: string): Promise<Site> {
    const site = new Site(t, await TestCluster.empty(t), program);
    await site.#populate();
    return site;
  }

  private constructor(t: Test, cluster: TestCluster, program: string) {
    this.#t = t;
    this.#program = program;
    this.cluster = cluster;
    this.archive = join(cluster.base, 'archive');
    t.teardown(() => this.#agent.destroy());
  }

  async #populate(): Promise<void> {
    const hash = hashPassword(loginIn(admin).password, { cost: 5, blockSize: 8, parallelism: 1 });
    const access = this.newPath();
    writeFileSync(access, `nobody: server\nops: { role: admin, password: "${hash}" }\n`);
    const common = [
      ...['--insecure', '--access', access, ...this.#signer.flagsWith(this.newPath())],
      ...['--backup-to', this.archive, '--backup-interval', '100ms'],
      // A step keeps a member from the log by making it a spare.
      '--no-role-management',
      ...['--slow-statement', '1', '--idle-transaction-timeout', '0'],
      ...['--max-wrong-passwords', '1000000'],
    ];
    this.cluster.commandLine = ({ flags = [], ...options }) => {
      const line = daemonCommand({
        ...options,
        command: steadyProgram,
        flags: [...flags, ...common],
      });
      return { ...line, environment: { ...line.environment, TEST_PROGRAM: this.#program } };
    };
    await this.cluster.add();
    for (const _ of [2, 3]) await this.assign(await this.cluster.add(), 'voter');
    await this.must('database', 'set', '--default', 'changes', 'on');
  }

  /** Issues a token that may write one database. */
  tokenFor(name: string): string {
    return this.#signer.token({ p: { rw: { ns: [name] } }, iat: Math.floor(Date.now() / 1000) });
  }

  /** Returns an unused path in the test's directory. */
  newPath(): string {
    return join(this.cluster.base, `file-${++this.#fileCount}`);
  }

  /** Starts a command, which by default reaches all servers as the administrator. */
  launch(args: readonly string[], credential = admin, servers = this.cluster.addresses): Running {
    const env = {
      // biome-ignore lint/style/noProcessEnv: the command inherits the test's clock
      ...process.env,
      NODE_EXTRA_CA_CERTS: undefined,
      TEST_PROGRAM: this.#program,
      DQLITED_AUTH_TOKEN: credential,
      DQLITED_BACKUP_TO: this.archive,
      DQLITED_SERVERS: servers.join(),
    };
    const child = spawn(steadyProgram, args, { cwd: this.cluster.base, env });
    const running = { child, code: once(child, 'close').then(([code]) => code), output: '' };
    child.stdin.on('error', () => {}).end();
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('latin1').on('data', (text) => {
        running.output += text;
      });
    }
    this.#t.teardown(() => void child.kill('SIGKILL'));
    return running;
  }

  async command(...args: string[]): Promise<{ code: number | null; output: string }> {
    const running = this.launch(args);
    return { code: await running.code, output: running.output };
  }

  /** Runs a command that must succeed, and returns its output. */
  async must(...args: string[]): Promise<string> {
    const { code, output } = await this.command(...args);
    if (code !== 0) throw new Error(`dqlited ${args.join(' ')}: ${output}`);
    return output;
  }

  /**
   * Starts a command, and kills it once its traffic has had each of these texts in turn.
   * @param ending whether the server still gets the last of them
   */
  async kill(
    args: readonly string[],
    texts: readonly string[],
    ending: Pick<Fault, 'cuts' | 'losesAnswer'>,
  ): Promise<void> {
    const proxy = await FaultyProxy.before(this.#t, this.cluster.addresses);
    const running = this.launch(args, admin, proxy.addresses);
    const faultAt = ([atText, ...rest]: readonly string[]): Fault =>
      rest.length > 0
        ? { atText, action: () => proxy.arm(faultAt(rest)) }
        : { atText, ...ending, action: () => running.child.kill('SIGKILL') && running.code };
    proxy.arm(faultAt(texts));
    if ((await running.code) !== null)
      throw new Error(`dqlited ${args.join(' ')} was not killed: ${running.output}`);
  }

  async assign({ id }: Node, role: 'voter' | 'spare'): Promise<void> {
    await this.must('cluster', 'assign', String(id), role);
  }

  /** Resolves once the headers of the response have arrived. */
  async send(
    server: Pick<Node, 'address'>,
    credential: string,
    { body, headers, method, path }: HttpRequest,
  ): Promise<IncomingMessage> {
    const isJson = typeof body === 'object' && !Buffer.isBuffer(body);
    const sent = request(`http://${server.address}${path}`, {
      agent: this.#agent,
      method: method ?? (body === undefined ? 'GET' : 'POST'),
      headers: {
        authorization: `Bearer ${credential}`,
        'content-type': isJson ? 'application/json' : 'text/plain',
        ...headers,
      },
    });
    sent.end(isJson ? JSON.stringify(body) : body);
    const [response] = await once(sent, 'response');
    sent.on('error', () => {});
    return response.setEncoding('latin1');
  }

  /** Reads a response to its end, or until it matches `enough`. */
  async http(
    server: Pick<Node, 'address'>,
    credential: string,
    sent: HttpRequest,
    enough?: RegExp,
  ): Promise<{ isOk: boolean; text: string }> {
    const response = await this.send(server, credential, sent);
    let text = '';
    for await (const chunk of response) {
      text += chunk;
      if (enough?.test(text)) break;
    }
    return { isOk: Number(response.statusCode) < 300, text };
  }

  /** Opens a connection of the dqlite protocol. Without a credential, it has the role of a server. */
  async connect(node: Node, credential?: string): Promise<Connection> {
    const connection = await Connection.open(node.address);
    if (credential !== undefined) await connection.logIn(loginIn(credential), undefined);
    return connection;
  }

  /** Has the other members drop their logs. `cluster compact` would go on waiting for `away`. */
  async compactExcept(away: Node): Promise<void> {
    const round = await compactionRounds(this.cluster.addresses, dialWithNode, 60_000);
    const isDone = ({ address, state }: MemberCompaction) =>
      state === 'done' || address === away.address;
    let members: Awaited<ReturnType<typeof round>>;
    await until(
      async () => {
        members = await round();
        return typeof members !== 'string' && members.every(isDone);
      },
      () => `the logs are dropped: ${JSON.stringify(members)}`,
    );
  }

  /** Waits until the archive has every acknowledged write. */
  async untilArchived(filename: string): Promise<void> {
    const leader = await this.cluster.leader();
    const { commitIndex } = await this.cluster.status(leader);
    const connection = await this.connect(leader, admin);
    const flush = { kind: 'flushArchive', format: 0n, filename, forwarded: 0n } as const;
    await until(
      async () => Number((await connection.ask(flush, 'report')).report) >= commitIndex,
      () => `the archive has entry ${commitIndex}`,
    );
    connection.close();
  }
}
