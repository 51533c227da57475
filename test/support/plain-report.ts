import type { ServerId } from '../../src/base/ids.ts';
import type { Report } from '../../src/protocol/report.ts';

/** Returns a placeholder report for tests that do not inspect it. */
export async function plainReport(): Promise<Report> {
  return { version: '', id: 1n as ServerId, address: '', state: 'member' };
}
