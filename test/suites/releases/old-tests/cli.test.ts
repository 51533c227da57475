// Plan: long, parts 2

import t from 'tap';
import { runOldTests } from './run.ts';

runOldTests(t, 'cli');
