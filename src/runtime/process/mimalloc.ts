/**
 * Makes mimalloc, the allocator inside `lz4-napi`, return freed memory to the OS immediately. By
 * default it defers that until a later call, which an idle server never makes, so tens of megabytes
 * can stay resident after a snapshot. It also gets no huge pages, each of which would hold 2 MiB.
 *
 * mimalloc reads the variables when it is loaded, so call this on the main thread before any thread
 * imports `lz4-napi`. An embedded server must not call it: the environment is the application's.
 */
export function tuneMimalloc(): void {
  const { env } = process;
  env.MIMALLOC_PURGE_DELAY ??= '0';
  env.MIMALLOC_ALLOW_LARGE_OS_PAGES ??= '0';
}
