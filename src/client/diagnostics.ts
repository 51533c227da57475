import { channel } from 'node:diagnostics_channel';
import type { Request } from '../protocol/requests.ts';

/**
 * The message published for each completed request on the `dqlited:request` channel of
 * `node:diagnostics_channel`.
 */
export interface RequestMessage {
  /** The SQL text, without parameter values. Undefined for requests that have no SQL. */
  readonly sql: string | undefined;
  readonly server: string;
  readonly durationMs: number;
  /** Undefined if the request succeeded. */
  readonly error: unknown;
}

const requests = channel('dqlited:request');

/**
 * Starts tracing a request. Returns undefined, at no cost, if the channel has no subscribers.
 * @internal
 */
export function observe(server: string, request: Request, text?: string) {
  if (!requests.hasSubscribers) return undefined;
  const sql = text ?? ('sql' in request ? String(request.sql) : undefined);
  const startedAt = performance.now();
  let error: unknown;
  return {
    failed(reason: unknown): void {
      error = reason;
    },
    ended(): void {
      const durationMs = performance.now() - startedAt;
      requests.publish({ sql, server, durationMs, error } satisfies RequestMessage);
    },
  };
}
