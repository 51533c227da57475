import type { Dial } from '../../../packages/client/src/socket.ts';
import { dialWithTls, type TlsDialSettings } from '../../../packages/client/src/tls.ts';
import { refusesTls } from '../../../packages/client/src/tls-errors.ts';
import { connectTo } from '../../native/endpoints.ts';
import type { TlsCredentials } from './credentials.ts';

/** How `TlsDialer` connects. */
export interface TlsDialerOptions extends TlsDialSettings {
  /** Never connect in plain text: the value `required` of --tls. */
  readonly required: boolean;
}

/**
 * Connects to servers with TLS. If TLS is optional, it also connects to servers that do not speak TLS yet: the attempt after a
 * failed handshake is in plain text.
 */
export class TlsDialer {
  readonly #options: TlsDialerOptions;
  #dialSecure: Dial;
  /** Servers that have hung up during the last handshake. */
  readonly #withoutTls = new Set<string>();

  constructor(credentials: TlsCredentials, options: TlsDialerOptions) {
    this.#options = options;
    this.#dialSecure = dialWithTls(connectTo, credentials, options);
  }

  /** Uses other credentials for new connections. */
  use(credentials: TlsCredentials): void {
    this.#dialSecure = dialWithTls(connectTo, credentials, this.#options);
  }

  /** Starts to connect: see `Dial` of the client library. */
  readonly dial: Dial = (endpoint, options) => {
    const server = JSON.stringify(endpoint);
    if (this.#withoutTls.has(server)) {
      const socket = connectTo(endpoint, options);
      // The server may have been started again, and speak only TLS now.
      const forget = (): void => void this.#withoutTls.delete(server);
      return socket.once('end', forget).once('error', forget);
    }
    const socket = this.#dialSecure(endpoint, options);
    if (!this.#options.required) {
      socket.once('error', (error) => {
        if (refusesTls(error)) this.#withoutTls.add(server);
      });
    }
    return socket;
  };
}
