// Plan: long

/**
 * Reruns some of the other suites with a main-thread budget so small that every statement moves to
 * an SQL thread if it can. They must still pass.
 */

// biome-ignore lint/style/noProcessEnv: the harness reads it when it is loaded
process.env.SQL_MOVES = 'all';

await import('./session.test.ts');
await import('./transactions.test.ts');
await import('./client-memory.test.ts');

export {};
