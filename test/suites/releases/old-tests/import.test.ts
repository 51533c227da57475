// Plan: nightly 2x200s

import t from 'tap';
import { runOldTests } from './run.ts';

runOldTests(t, 'import');
