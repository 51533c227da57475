import { existsSync } from 'node:fs';
import { linuxSystem } from './linux-system.ts';
import type { OperatingSystem } from './operating-system.ts';
import { portableSystem } from './portable-system.ts';

/**
 * The implementation for the current platform. Linux without /proc, as in some sandboxes, uses the
 * portable one.
 */
export const system: OperatingSystem =
  process.platform === 'linux' && existsSync('/proc/self/task') ? linuxSystem : portableSystem;
