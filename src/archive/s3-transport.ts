import { readFileSync } from 'node:fs';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import type { NodeHttpHandler } from '@smithy/node-http-handler';
import { UsageError } from '../base/errors.ts';
import { loadAmazon } from './load-amazon.ts';

/** A transfer may take any time as long as it moves. It fails when no byte has moved for this time. */
const silenceMs = 15_000;
/** The kernel takes megabytes of an upload at once, and nothing seems to move until a slow link has carried them. */
const uploadSilenceMs = 60_000;
const largeUploadBytes = 256 * 1024;

type Handle = NodeHttpHandler['handle'];

/** Carries the requests of Amazon's packages: through the proxy of HTTPS_PROXY, HTTP_PROXY and NO_PROXY, and with the user's CAs. */
export class S3Transport {
  /** Empty: the CAs of Node.js. */
  readonly #trust: { readonly ca?: Buffer };
  readonly #handlers = new Map<string, NodeHttpHandler>();

  /** @throws UsageError when the file with the certificates of CAs cannot be read */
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
    // The options of the agent are for the connection to the proxy. These are for the one through it.
    const connect = httpsAgent.connect.bind(httpsAgent);
    httpsAgent.connect = (request, target) => {
      // Without this the certificate of a store that is named by its IP address would be compared with `localhost`.
      const identify = (_: string, certificate: PeerCertificate) =>
        checkServerIdentity(target.host ?? '', certificate);
      return connect(request, Object.assign({ checkServerIdentity: identify }, target, trust));
    };
    const httpAgent = new HttpProxyAgent(proxy, options);
    return new NodeHttpHandler({ ...limits, httpAgent, httpsAgent });
  }
}
