import type { NativeAddon } from '../../native/addon.ts';
import { readInBatch } from './batch-reads.ts';
import type { StartReading } from './reading.ts';
import { SocketBatch } from './socket-batch.ts';
import { readStatically } from './static-reads.ts';
import { readTls } from './tls-reads.ts';

/** Returns the fastest way to read the sockets of clients, with or without TLS. Without the addon Node reads them. */
export function clientReading(addon: NativeAddon | undefined): StartReading {
  const batch = addon && new SocketBatch(addon);
  return (accepted, receive) => {
    if ('encrypted' in accepted) return readTls(batch, accepted, receive);
    return (batch && readInBatch(batch, accepted, receive)) ?? readStatically(accepted, receive);
  };
}
