import { loadNativeAddon } from '../../native/addon.ts';
import { system } from '../../native/system.ts';
import { maxRetainedBytes, trimGrowthBytes } from './sizes.ts';

/** The least resident memory that this thread has seen since it last trimmed. */
let smallestBytes = Number.POSITIVE_INFINITY;

/** Makes the C allocator return its free memory to the system, on a background thread. */
export function releaseFreeMemory(): void {
  loadNativeAddon().addon?.releaseFreeMemory();
  smallestBytes = Number.POSITIVE_INFINITY;
}

/** Like `releaseFreeMemory`, for a busy server, which would soon fault the same pages in again. */
export function releaseIfGrown(): void {
  const bytes = system.residentBytes();
  smallestBytes = Math.min(smallestBytes, bytes);
  if (bytes - smallestBytes > trimGrowthBytes) releaseFreeMemory();
}

/** Returns the pages of an unused range to the system. The range stays valid, but loses its contents. */
export function discardMemory(bytes: Uint8Array): void {
  loadNativeAddon().addon?.discardMemory(bytes);
}

/** Keeps glibc from retaining large blocks. An embedded server must leave that to its application. */
export function tuneMalloc(): void {
  loadNativeAddon().addon?.limitRetainedMemory(maxRetainedBytes);
}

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
