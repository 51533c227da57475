// Plan: nightly 2x120s

import t from 'tap';
import { runOldTests } from './run.ts';

runOldTests(t, 'http');
