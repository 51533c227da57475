import { readFileSync } from 'node:fs';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import type { NodeHttpHandler } from '@smithy/node-http-handler';
import { UsageError } from '../../base/errors.ts';
import { loadAmazon } from './load-amazon.ts';

/** The idle timeout. There is no limit on the duration of a transfer that keeps making progress. */
const silenceMs = 15_000;
/**
 * Large uploads need a longer timeout. The kernel buffers megabytes at once, and the socket then
 * appears idle while a slow link drains them.
 */
const uploadSilenceMs = 60_000;
const largeUploadBytes = 256 * 1024;

type Handle = NodeHttpHandler['handle'];

/**
 * The HTTP transport for the AWS SDK. It honors HTTPS_PROXY, HTTP_PROXY and NO_PROXY, as well as
 * the user's CA bundle.
 */
export class S3Transport {
  /** If empty, the default CAs of Node.js are used. */
  readonly #trust: { readonly ca?: Buffer };
  readonly #handlers = new Map<string, NodeHttpHandler>();

  /** @throws UsageError if the CA bundle cannot be read */
  constructor(caFile?: string) {
    try {
      this.#trust = caFile ? { ca: readFileSync(caFile) } : {};
    } catch (error) {
      throw new UsageError(`AWS_CA_BUNDLE cannot be read: ${(error as Error).message}`);
    }
  }

  async handle(...[request, options]: Parameters<Handle>): ReturnType<Handle> {
    const { getProxyForUrl } = await loadAmazon();
    const { headers, hostname, port, protocol } = request;
    const proxy = getProxyForUrl(`${protocol}//${hostname}${port ? `:${port}` : ''}`);
    const isLarge = Number(headers['content-length'] ?? 0) > largeUploadBytes;
    const key = `${isLarge} ${proxy}`;
    const handler =
      this.#handlers.get(key) ??
      (await this.#createHandler(proxy, isLarge ? uploadSilenceMs : silenceMs));
    this.#handlers.set(key, handler);
    return handler.handle(request, options);
  }

  async #createHandler(proxy: string, socketTimeout: number): Promise<NodeHttpHandler> {
    const { HttpProxyAgent, HttpsProxyAgent, NodeHttpHandler } = await loadAmazon();
    const trust = this.#trust;
    const limits = { connectionTimeout: silenceMs, socketTimeout };
    if (proxy === '') return new NodeHttpHandler({ ...limits, httpsAgent: trust });
    const options = { ...trust, keepAlive: true };
    const httpsAgent = new HttpsProxyAgent(proxy, options);
    // The agent applies its TLS options only to the connection to the proxy, so pass them to the
    // tunneled connection as well.
    const connect = httpsAgent.connect.bind(httpsAgent);
    httpsAgent.connect = (request, target) => {
      // Check the certificate against the store's host. By default, if the store is addressed by
      // IP, its certificate would be checked against `localhost`.
      const identify = (_: string, certificate: PeerCertificate) =>
        checkServerIdentity(target.host ?? '', certificate);
      return connect(request, Object.assign({ checkServerIdentity: identify }, target, trust));
    };
    const httpAgent = new HttpProxyAgent(proxy, options);
    return new NodeHttpHandler({ ...limits, httpAgent, httpsAgent });
  }
}
