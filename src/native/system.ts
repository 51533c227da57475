import { existsSync } from 'node:fs';
import { linuxSystem } from './linux-system.ts';
import type { OperatingSystem } from './operating-system.ts';
import { portableSystem } from './portable-system.ts';

/** The system on which this process runs. A Linux without /proc, as in some sandboxes, counts as another system. */
export const system: OperatingSystem =
  process.platform === 'linux' && existsSync('/proc/self/task') ? linuxSystem : portableSystem;
