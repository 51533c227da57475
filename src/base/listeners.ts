/** Lets a module that is built early tell those that are built later of an event. */
export class Listeners {
  readonly #listeners: (() => void)[] = [];

  /** Calls `listener` at each event from now on. */
  add(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Calls the listeners, in the order in which they were added. */
  notify(): void {
    for (const listener of this.#listeners) listener();
  }
}
