/**
 * Preloading this module derives a server's date from the host's monotonic clock, so that the date
 * advances at the same rate as timers do, and is the same on all servers.
 */
const START_MS = Date.UTC(2026, 0, 1);

Date.now = () => START_MS + Number(process.hrtime.bigint() / 1_000_000n);
