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
  #added: Readonly<Record<string, string>> | undefined;

  /** Like `setHeader`, but as cheap as the headers of `writeHead`. For the path of every request. */
  addHeader(name: string, value: string): void {
    this.#added = { ...this.#added, [name]: value };
  }

  /** Node calls it, too, for answers without an explicit head. */
  override writeHead(status: number, reason?: string | Headers, headers?: Headers): this {
    const given = typeof reason === 'string' ? headers : reason;
    // Node needs much less time for headers that come together.
    if (this.getHeaderNames().length === 0 && !Array.isArray(given)) {
      return super.writeHead(status, { ...safeHeaders, ...this.#added, ...given });
    }
    for (const [name, value] of Object.entries({ ...safeHeaders, ...this.#added })) {
      if (!this.hasHeader(name)) this.setHeader(name, value);
    }
    return super.writeHead(status, given);
  }
}
