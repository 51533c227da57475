/**
 * Makes mimalloc, the allocator inside `lz4-napi`, return freed memory to the OS immediately. By
 * default it defers that until a later call, which an idle server never makes, so tens of megabytes
 * can stay resident after a snapshot.
 *
 * mimalloc reads the variable when it is loaded, so call this on the main thread before any thread
 * imports `lz4-napi`. An embedded server must not call it: the environment is the application's.
 */
export function disableMimallocPurgeDelay(): void {
  // biome-ignore lint/style/noProcessEnv: lz4-napi has no other way to configure its allocator
  process.env.MIMALLOC_PURGE_DELAY ??= '0';
}
