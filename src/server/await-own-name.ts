import { untilResolved } from '../cluster/forming/own-name.ts';
import { serveWaiting } from '../observe/control.ts';
import { DataDirectory } from '../storage/directory/directory.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';

/**
 * Runs `untilResolved`, and tells commands such as `status` why the server is waiting.
 * @param held the data directory, if it is already locked. Its control socket needs the lock
 */
export async function awaitOwnName<T>(
  deps: DaemonDependencies,
  held: DataDirectory | undefined,
  attempt: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  let directory = held;
  let control: { close(): void } | undefined;
  let reason = '';
  const onWaiting = async (because: string): Promise<void> => {
    reason = because;
    directory ??= await DataDirectory.open(deps.config.dataDir);
    control ??= await serveWaiting(directory.path, () => reason, deps.logger);
    deps.onWaiting?.(because);
  };
  try {
    return await untilResolved({ ...deps, onWaiting }, attempt);
  } finally {
    control?.close();
    if (held === undefined) await directory?.close();
  }
}
