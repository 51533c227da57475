import { type OutgoingHttpHeader, type OutgoingHttpHeaders, ServerResponse } from 'node:http';

type Headers = OutgoingHttpHeaders | OutgoingHttpHeader[];

/** A handler may set others, for example for a page that runs scripts. */
const safeHeaders = {
  'cache-control': 'no-store',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
} as const;

/** An answer whose headers tell browsers to keep it from other pages. */
export class SafeResponse extends ServerResponse {
  /** Node calls it, too, for answers without an explicit head. */
  override writeHead(status: number, reason?: string | Headers, headers?: Headers): this {
    const given = typeof reason === 'string' ? headers : reason;
    // Node needs much less time for headers that come together.
    if (this.getHeaderNames().length === 0 && !Array.isArray(given)) {
      return super.writeHead(status, { ...safeHeaders, ...given });
    }
    for (const [name, value] of Object.entries(safeHeaders)) {
      if (!this.hasHeader(name)) this.setHeader(name, value);
    }
    return super.writeHead(status, given);
  }
}
