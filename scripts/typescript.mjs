/**
 * Lets Node load TypeScript files in worker threads too. `--import=tsx` does so only in the main
 * thread.
 */
import { register } from 'tsx/esm/api';

register();
