/**
 * Reports writes that succeeded after a failed COMMIT and were then rolled back. SQLite keeps a
 * transaction open if its COMMIT violates a deferred foreign key. Go's `database/sql` returns the
 * connection to its pool regardless, so unrelated writes join that transaction, and the application
 * never learns that they were lost.
 */
export class LostWritesMonitor {
  readonly #request: { readonly writes: boolean };
  readonly #report: (commitError: string) => void;
  #commitError: Error | undefined;
  #hasWritten = false;

  /** @param request tells whether the session's current request writes */
  constructor(request: { readonly writes: boolean }, report: (commitError: string) => void) {
    this.#request = request;
    this.#report = report;
  }

  /** Call this when a failed COMMIT has left the transaction open. */
  commitFailed(error: Error): void {
    this.#commitError = error;
  }

  statementSucceeded(): void {
    if (this.#commitError !== undefined && this.#request.writes) this.#hasWritten = true;
  }

  /** Call this before `ended` if the transaction has committed. */
  committed(): void {
    this.#hasWritten = false;
  }

  ended(): void {
    if (this.#commitError === undefined) return;
    if (this.#hasWritten) this.#report(this.#commitError.message);
    this.#commitError = undefined;
    this.#hasWritten = false;
  }
}
