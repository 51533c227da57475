// Derives `Date.now` from the monotonic clock. See ../steady-clock.ts.
const { readFileSync } = require('node:fs');

// biome-ignore lint/style/noProcessEnv: this is how servers and their threads inherit the clock
const environment = process.env;
const monotonicMs = () => Number(process.hrtime.bigint() / 1_000_000n);

environment.STEADY_CLOCK_ORIGIN_MS ??= String(Date.now() - monotonicMs());
const originMs = Number(environment.STEADY_CLOCK_ORIGIN_MS);

// A test can set a server's clock by writing an offset in milliseconds to this file.
const offsetFile = environment.STEADY_CLOCK_OFFSET_FILE;
const offsetMs = () => (offsetFile ? Number(readFileSync(offsetFile, 'utf8')) : 0);

Date.now = () => originMs + monotonicMs() + offsetMs();
