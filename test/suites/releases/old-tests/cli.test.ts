// Plan: nightly 2x300s

import t from 'tap';
import { runOldTests } from './run.ts';

runOldTests(t, 'cli');
