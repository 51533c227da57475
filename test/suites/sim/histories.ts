import { checkRegister, type Operation } from './linearizability.ts';

const unknown = Number.POSITIVE_INFINITY;

/** An operation that a client has started. */
export interface Begun {
  readonly register: number;
  readonly operation: Operation;
}

/**
 * The history of each register: the operations that clients invoked, their timing and their
 * results.
 */
export class Histories {
  readonly #histories: { -readonly [key in keyof Operation]: Operation[key] }[][];
  #values = 0;
  #writes = 0;
  #reads = 0;

  constructor(registers: number) {
    this.#histories = Array.from({ length: registers }, () => []);
  }

  /** The number of registers. */
  get registers(): number {
    return this.#histories.length;
  }

  /** The number of acknowledged writes. */
  get acknowledged(): number {
    return this.#writes;
  }

  /** The number of completed reads. */
  get reads(): number {
    return this.#reads;
  }

  /**
   * Records the start of a read, or of a write of a unique value. The outcome is unknown until
   * `end` is called.
   */
  begin(kind: Operation['kind'], register: number, calledAt: number): Begun {
    const value = kind === 'write' ? ++this.#values : undefined;
    const operation = { kind, value, calledAt, returnedAt: unknown };
    this.#histories[register]?.push(operation);
    return { register, operation };
  }

  /**
   * Records that the client received a response.
   * @param value the value that a read returned
   */
  end({ register, operation }: Begun, returnedAt: number, value: number | undefined): void {
    const history = this.#histories[register] ?? [];
    const at = history.indexOf(operation);
    if (operation.kind === 'write') this.#writes++;
    else this.#reads++;
    history[at] = { ...operation, returnedAt, value: operation.value ?? value };
  }

  /** Removes an operation that the server rejected without executing it. */
  forget({ register, operation }: Begun): void {
    const history = this.#histories[register] ?? [];
    history.splice(history.indexOf(operation), 1);
  }

  /** Returns whether `value` had definitely been overwritten before the time `before`. */
  wasReplaced(register: number, value: number | undefined, before: number): boolean {
    const writes = this.#histories[register]?.filter(({ kind }) => kind === 'write') ?? [];
    const write = writes.find((one) => one.value === value);
    const writtenAt = value === undefined ? Number.NEGATIVE_INFINITY : write?.returnedAt;
    if (writtenAt === undefined) return true;
    return writes.some(({ calledAt, returnedAt }) => calledAt > writtenAt && returnedAt < before);
  }

  /**
   * Describes the first history that is not linearizable or is too long to decide. Returns
   * undefined if all are linearizable.
   */
  check(): string | undefined {
    for (const [register, history] of this.#histories.entries()) {
      const verdict = checkRegister(history, undefined);
      if (verdict === 'linearizable') continue;
      const lines = history.map(({ kind, value, calledAt, returnedAt }) => {
        return `${calledAt.toFixed(3)}..${returnedAt.toFixed(3)} ${kind} ${value}`;
      });
      return `register ${register} is ${verdict}:\n${lines.join('\n')}`;
    }
    return undefined;
  }
}
