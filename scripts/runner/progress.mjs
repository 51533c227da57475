/**
 * How often to refresh the status line when the output is a terminal, and when it is a file. In a
 * file, each refresh appends a line, so refreshes are much rarer.
 */
const terminalMs = 1000;
const fileMs = 60_000;

/** Prints the results of tasks, and a status line with the tasks that are running. */
export class Progress {
  #total;
  #done = 0;
  #out = process.stdout;
  #startedAt = performance.now();
  /** The start time of each running task, keyed by name. */
  #running = new Map();
  #timer;

  /** @param total the number of tasks */
  constructor(total) {
    this.#total = total;
    const intervalMs = this.#out.isTTY ? terminalMs : fileMs;
    this.#timer = setInterval(() => this.#showRunning(), intervalMs);
  }

  begin(name) {
    this.#running.set(name, performance.now());
    if (this.#out.isTTY) this.#showRunning();
  }

  /** Prints a task's result, followed by `lines`. */
  finish(name, isOk, lines) {
    const took = seconds(this.#running.get(name));
    this.#running.delete(name);
    this.#done += 1;
    const result = `${isOk ? 'ok' : 'not ok'} - ${name}`;
    this.print(`${result} (${took}, ${this.#done} of ${this.#total})`, ...lines);
    if (this.#out.isTTY) this.#showRunning();
  }

  print(...lines) {
    this.#clear();
    for (const line of lines) this.#out.write(`${line}\n`);
  }

  end() {
    clearInterval(this.#timer);
    this.#clear();
  }

  #showRunning() {
    const running = [...this.#running].map(([name, since]) => `${name} ${seconds(since)}`);
    const counted = `${this.#done} of ${this.#total} done in ${seconds(this.#startedAt)}`;
    const line = `${counted}, running: ${running.join(', ')}`;
    this.#clear();
    this.#out.write(this.#out.isTTY ? line.slice(0, this.#out.columns - 1) : `${line}\n`);
  }

  /** Erases the status line. */
  #clear() {
    if (this.#out.isTTY) this.#out.write('\r\u001b[K');
  }
}

function seconds(since) {
  return `${((performance.now() - since) / 1000).toFixed(1)} s`;
}
