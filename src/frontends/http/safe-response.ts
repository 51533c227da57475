import { type OutgoingHttpHeader, type OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { endTogether } from './together.ts';

type Headers = OutgoingHttpHeaders | OutgoingHttpHeader[];

/**
 * The default security headers. A handler can override them, for example for a page that runs
 * scripts.
 */
export const safeHeaders = {
  'cache-control': 'no-store',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
} as const;

/** A response whose headers tell browsers to withhold it from other origins. */
export class SafeResponse extends ServerResponse {
  /** A subscription ends itself, and reports the reason, when the client loses its permissions. */
  isSubscription = false;
  #added: Readonly<Record<string, string>> | undefined;

  /**
   * Like `setHeader`, but as cheap as passing the header to `writeHead`. Meant for the hot path.
   */
  addHeader(name: string, value: string): void {
    this.#added = { ...this.#added, [name]: value };
  }

  /** Responds with a complete body. The status must be one that allows a body. */
  send(body: string | Uint8Array, type: string, status: number): void {
    const bodyBytes = Buffer.byteLength(body);
    this.writeHead(status, { 'content-type': type, 'content-length': bodyBytes });
    endTogether(this, body, bodyBytes === body.length ? 'latin1' : 'utf8');
  }

  /** Node also calls this for responses with implicit headers. */
  override writeHead(status: number, reason?: string | Headers, headers?: Headers): this {
    const given = typeof reason === 'string' ? headers : reason;
    // Node is much faster when all headers are passed at once.
    if (this.getHeaderNames().length === 0 && !Array.isArray(given)) {
      return super.writeHead(status, { ...safeHeaders, ...this.#added, ...given });
    }
    for (const [name, value] of Object.entries({ ...safeHeaders, ...this.#added })) {
      if (!this.hasHeader(name)) this.setHeader(name, value);
    }
    return super.writeHead(status, given);
  }
}
