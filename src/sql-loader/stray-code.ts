import { createHook, executionAsyncResource } from 'node:async_hooks';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import { createContext, Script } from 'node:vm';
import type { RunningModule } from './extension-modules.ts';

/**
 * Keeps extensions from ending this thread, which may hold other sessions' transactions.
 * `process.exit` throws instead, and what a timer or a promise throws is only reported.
 * @returns a function that runs the server's own code, whose errors still end the thread
 */
export function containStrayCode(
  report: (error: unknown) => void,
  runningName: () => string | undefined = () => undefined,
): (run: () => void) => void {
  const { exit } = process;
  process.exit = () => {
    throw new Error(`${runningName() ?? 'an extension'} cannot call process.exit()`);
  };
  syncBuiltinESMExports();
  process.on('uncaughtException', report);
  return (run) => {
    try {
      run();
    } catch (error) {
      process.exit = exit;
      process.removeAllListeners('uncaughtException');
      throw error;
    }
  };
}

/** Describes an error without its message, which may quote users' values. */
export function withoutValues(error: unknown): string {
  if (!(error instanceof Error)) return `a value of the type ${typeof error}`;
  const { message, stack = '' } = error;
  const at = stack.indexOf(message);
  const frames = at < 0 ? undefined : stack.slice(at + message.length).match(/\n {4}at .*/g);
  return [error.constructor.name, ...(frames ?? [])].join('');
}

/**
 * Makes callbacks count as code of the module that has scheduled them.
 * @returns a function to call once the modules have loaded. Until then, the loader sets `running`
 */
export function attributeCallbacks(running: RunningModule): () => void {
  const owners = new WeakMap<object, number>();
  createHook({
    init(_id, _type, _trigger, resource) {
      if (running[0]) owners.set(resource, running[0]);
    },
  }).enable();
  const switching = createHook({
    before() {
      running[0] = owners.get(executionAsyncResource()) ?? 0;
    },
    after() {
      running[0] = 0;
    },
  });
  return () => void switching.enable();
}

/**
 * Stops a module's timer after `timeoutMs`, because only that spares the thread and its transactions.
 * @param onStopped called with the module's position, as in `RunningModule`
 */
export function limitTimers(
  running: RunningModule,
  timeoutMs: number,
  onStopped: (position: number) => void,
): void {
  const script = new Script('run()');
  const stopped = new Set<number>();
  let context: { run?: () => void } | undefined;
  const limited = (callback: (...values: unknown[]) => void, position: number) =>
    function (this: unknown, ...values: unknown[]): void {
      if (stopped.has(position)) return;
      context ??= createContext({});
      context.run = () => callback.apply(this, values);
      try {
        script.runInContext(context, { timeout: Math.ceil(timeoutMs), displayErrors: false });
      } catch (error) {
        if ((error as NodeJS.ErrnoException)?.code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
        stopped.add(position);
        onStopped(position);
      }
    };
  for (const name of ['setImmediate', 'setInterval', 'setTimeout'] as const) {
    const schedule = new Proxy(timers[name], {
      apply(original, self, [callback, ...rest]) {
        const position = typeof callback === 'function' && running[0];
        const run = position ? limited(callback, position) : callback;
        return Reflect.apply(original, self, [run, ...rest]);
      },
    });
    for (const holder of [timers, globalThis]) Object.assign(holder, { [name]: schedule });
  }
  syncBuiltinESMExports();
}
