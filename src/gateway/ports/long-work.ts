/** Hears of work that uses the processors for long, so that small requests still go first. */
export interface LongWork {
  /** @param work any object that stands for the work */
  begin(work: object): void;
  end(work: object): void;
}
