/** The bounds of an exponential backoff. */
export interface Backoff {
  readonly firstMs: number;
  readonly maxMs: number;
}

/** Returns the delay that follows `earlierDelays` others. Each is twice as long as the one before. */
export function backoffMs({ firstMs, maxMs }: Backoff, earlierDelays: number): number {
  return Math.min(firstMs * 2 ** earlierDelays, maxMs);
}
