/**
 * Registers the TypeScript loader in worker threads too. `--import=tsx` covers only the main
 * thread.
 */
import { register } from 'tsx/esm/api';

register();
