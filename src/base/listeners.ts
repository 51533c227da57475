/** A list of event listeners. It lets a module notify others that are constructed after it. */
export class Listeners {
  readonly #listeners: (() => void)[] = [];

  /** Registers a listener for all future events. */
  add(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Calls the listeners in registration order. */
  notify(): void {
    for (const listener of this.#listeners) listener();
  }
}
