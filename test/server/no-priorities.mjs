/**
 * Preloading this module on every thread simulates a service manager that forbids setpriority(2).
 */
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

os.setPriority = () => {
  throw new Error('EPERM: operation not permitted');
};
syncBuiltinESMExports();
