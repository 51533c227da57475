import { connectTo } from '../../runtime/native/endpoints.ts';
import type { Dial } from '../../wire/socket.ts';
import { dialWithTls, type TlsDialSettings } from '../../wire/tls.ts';
import { refusesTls } from '../../wire/tls-errors.ts';
import type { TlsCredentials } from './credentials.ts';

export interface TlsDialerOptions extends TlsDialSettings {
  /** True for `--tls required`, which forbids falling back to plaintext. */
  readonly required: boolean;
}

/**
 * Dials servers over TLS. If TLS is optional, a failed handshake makes the next attempt use
 * plaintext, so that servers without TLS remain reachable.
 */
export class TlsDialer {
  readonly #options: TlsDialerOptions;
  #dialSecure: Dial;
  /**
   * The servers that closed the connection during the most recent TLS handshake. They presumably do
   * not support TLS, so the next attempt uses plaintext.
   */
  readonly #withoutTls = new Set<string>();

  constructor(credentials: TlsCredentials, options: TlsDialerOptions) {
    this.#options = { ...options, acceptsPinnedIp: true };
    this.#dialSecure = dialWithTls(connectTo, credentials, this.#options);
  }

  /** Switches to new credentials for future connections. */
  use(credentials: TlsCredentials): void {
    this.#dialSecure = dialWithTls(connectTo, credentials, this.#options);
  }

  /** See `Dial` in the client library. */
  readonly dial: Dial = Object.assign(this.#connect.bind(this), { resolver: connectTo.resolver });

  async #connect(...[endpoint, options]: Parameters<Dial>): ReturnType<Dial> {
    const server = JSON.stringify(endpoint);
    // The server may have been restarted with TLS required, so try TLS again next time.
    const forget = (): void => void this.#withoutTls.delete(server);
    try {
      if (!this.#withoutTls.has(server)) return await this.#dialSecure(endpoint, options);
      return (await connectTo(endpoint, options)).once('end', forget).once('error', forget);
    } catch (error) {
      if (!this.#options.required && refusesTls(error as Error)) this.#withoutTls.add(server);
      else if (!options.signal?.aborted) forget();
      throw error;
    }
  }
}
