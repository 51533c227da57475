// The server's side of `StoppableClock`. The file is read on every call, so that a change takes
// effect without the test having to wait for it.
import { readFileSync } from 'node:fs';

const file = new URL(import.meta.url).searchParams.get('file');
const { now } = Date;
Date.now = () => Number(readFileSync(file, 'utf8')) || now();
