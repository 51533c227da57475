import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { ArchiveLocation } from '../../src/archive/format/archive-location.ts';
import { publishedGoProgram, type Tool } from '../suites/interop/tools.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { lastingPort } from '../support/ports.ts';
import { isNightly } from '../support/settings.ts';
import { until } from '../support/until.ts';

/** An S3 server that stores objects in a directory. Its build takes minutes. */
export const versitygw: Tool = isNightly
  ? publishedGoProgram('github.com/versity/versitygw/cmd/versitygw@v1.8.0')
  : { missing: 'only .ci/nightly builds versitygw' };

/** The server's current behaviour. `full` rejects writes, and `refusing` rejects all requests. */
export type Mood = 'works' | 'gone' | 'slow' | 'refusing' | 'full';

const slowMs = 2000;
const environment = {
  AWS_ACCESS_KEY_ID: 'user',
  AWS_SECRET_ACCESS_KEY: 'secret-key',
  AWS_EC2_METADATA_DISABLED: 'true',
};

/** A real S3 server with a bucket named `bucket`, behind a proxy that injects failures. */
export class S3Server {
  mood: Mood = 'works';
  /**
   * If set, the proxy holds each PUT request until this function resolves, and forwards the request
   * only if the result is true.
   */
  atPut: (() => Promise<boolean>) | undefined;
  readonly #port: number;
  #proxyPort = 0;

  static async start(t: Test): Promise<S3Server> {
    const port = await lastingPort();
    const server = new S3Server(port);
    // biome-ignore lint/style/noProcessEnv: daemons that the test starts find the credentials there
    Object.assign(process.env, environment);
    const root = await temporaryDirectory(t);
    mkdirSync(join(root, 'bucket'));
    const { ROOT_ACCESS_KEY, ROOT_SECRET_KEY } = {
      ROOT_ACCESS_KEY: environment.AWS_ACCESS_KEY_ID,
      ROOT_SECRET_KEY: environment.AWS_SECRET_ACCESS_KEY,
    };
    const args = ['--port', `127.0.0.1:${port}`, '--quiet', 'posix', root];
    const env = { ROOT_ACCESS_KEY, ROOT_SECRET_KEY };
    const child = spawn(versitygw.missing === undefined ? versitygw.command : '', args, {
      env,
      stdio: 'ignore',
    });
    t.teardown(async () => {
      child.kill('SIGKILL');
      if (child.exitCode === null && child.signalCode === null) await once(child, 'exit');
    });
    const proxy = createServer((incoming, outgoing) => void server.#pass(incoming, outgoing));
    proxy.listen(0, '127.0.0.1');
    await once(proxy, 'listening');
    server.#proxyPort = (proxy.address() as AddressInfo).port;
    t.teardown(() => {
      proxy.closeAllConnections();
      proxy.close();
    });
    await until(
      async () => (await fetch(server.endpoint).catch(() => undefined))?.status === 403,
      () => 'the S3 server answers',
    );
    return server;
  }

  private constructor(port: number) {
    this.#port = port;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${this.#proxyPort}`;
  }

  /** The flags that make a daemon archive to this server. */
  get flags(): string[] {
    return ['--backup-to', this.location.to, '--backup-endpoint', this.endpoint];
  }

  get location(): ArchiveLocation {
    return {
      to: 's3://bucket/some/path',
      keyFile: undefined,
      endpoint: this.endpoint,
      region: 'us-east-1',
      environment,
    };
  }

  async #pass(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const { headers, method = '', url = '' } = incoming;
    if (this.mood === 'gone') {
      incoming.socket.destroy();
      return;
    }
    if (method === 'PUT' && (await this.atPut?.()) === false) {
      incoming.socket.destroy();
      return;
    }
    if (this.mood === 'slow') await new Promise((resolve) => setTimeout(resolve, slowMs));
    if (this.mood === 'refusing' || (this.mood === 'full' && method === 'PUT')) {
      const [status, code] = this.mood === 'full' ? [507, 'StorageFull'] : [403, 'AccessDenied'];
      incoming.resume();
      outgoing.writeHead(status).end(`<Error><Code>${code}</Code><Message>No.</Message></Error>`);
      return;
    }
    const passed = request({ port: this.#port, host: '127.0.0.1', method, path: url, headers });
    passed.on('response', (response) => {
      outgoing.writeHead(response.statusCode ?? 500, response.headers);
      response.pipe(outgoing);
    });
    passed.on('error', () => outgoing.destroy());
    incoming.pipe(passed);
  }
}
