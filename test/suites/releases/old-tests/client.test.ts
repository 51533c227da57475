// Plan: nightly 2x130s, alone

import t from 'tap';
import { runOldTests } from './run.ts';

runOldTests(t, 'client');
