/** A server that loads this first collects its garbage twice a second: what it holds only weakly is gone before any time limit comes. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
setInterval(runInNewContext('gc'), 500).unref();
