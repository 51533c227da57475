// Plan: long, parts 2, alone

import t from 'tap';
import { runOldTests } from './run.ts';

runOldTests(t, 'client');
