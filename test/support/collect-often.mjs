/**
 * Preloading this module forces a garbage collection twice a second, so that weakly held objects
 * are collected before any timeout expires.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
setInterval(runInNewContext('gc'), 500).unref();
