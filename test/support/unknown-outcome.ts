/**
 * Returns whether a client's error leaves the outcome of a write unknown. During a failover, timing
 * decides whether the old leader reports that it lost leadership or the client gives up on the
 * connection first, so a test must accept both. This checks the code rather than the class, because
 * the built package has its own copy of `ClientError`.
 */
export function isOutcomeUnknown(error: unknown): boolean {
  if (!(error instanceof Error && 'code' in error)) return false;
  return error.code === 'leadershipLost' || error.code === 'connection';
}

/** Repeats an idempotent write while its outcome is unknown. Any other error is thrown. */
export async function untilAcknowledged<Result>(write: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await write();
    } catch (error) {
      if (!isOutcomeUnknown(error)) throw error;
    }
  }
}
