import type { TLSSocket } from 'node:tls';
import type { NativeAddon } from '../native/addon.ts';
import { readInBatch } from './batch-reads.ts';
import type { StartReading } from './reading.ts';
import { SocketBatch } from './socket-batch.ts';
import { readStatically } from './static-reads.ts';
import { readTls } from './tls-reads.ts';

/**
 * Returns the fastest available way to read client sockets, with or without TLS. Without the native
 * addon, Node.js reads them. Call this before the first TLS handshake, because the addon can
 * decrypt only connections that start after this call.
 */
export function clientReading(addon: NativeAddon | undefined): StartReading {
  const batch = addon && new SocketBatch(addon);
  const tlsBatching =
    batch && addon.watchTlsConnections() ? { batch, TlsRecords: addon.TlsRecords } : undefined;
  return (accepted, receive) => {
    if ('encrypted' in accepted) return readTls(tlsBatching, accepted as TLSSocket, receive);
    return (batch && readInBatch(batch, accepted, receive)) ?? readStatically(accepted, receive);
  };
}
