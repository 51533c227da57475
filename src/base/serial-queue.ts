/** Runs asynchronous jobs one at a time, in order. A failed job does not block later ones. */
export class SerialQueue {
  #last: Promise<unknown> = Promise.resolve();

  run<Result>(job: () => Promise<Result>): Promise<Result> {
    const result = this.#last.then(job);
    this.#last = result.catch(() => {});
    return result;
  }

  /** Resolves once the jobs that are queued now have ended, even if they fail. */
  async idle(): Promise<void> {
    await this.#last;
  }
}
