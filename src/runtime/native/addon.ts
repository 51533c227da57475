import { createRequire } from 'node:module';

/** The exports of the addon in `native-aio/`. */
export type NativeAddon = typeof import('../../../native-aio/addon.d.ts');

/** The addon, or the reason why it could not be loaded. */
export type LoadedAddon =
  | { readonly addon: NativeAddon; readonly reason?: undefined }
  | { readonly addon?: undefined; readonly reason: string };

/**
 * The possible paths to the addon, relative to this file. The first applies in the source tree
 * (src/runtime/native), and the second in the compiled copy (dist/js).
 */
const addonPaths = ['../../../native-aio/index.js', '../../native-aio/index.js'];

/**
 * Loads the addon. Never throws: if the addon is unavailable, the result has a `reason` and the
 * server runs without it.
 */
export function loadNativeAddon(): LoadedAddon {
  const require = createRequire(import.meta.url);
  for (const path of addonPaths) {
    try {
      return require(path) as LoadedAddon;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'MODULE_NOT_FOUND') {
        return { reason: (error as Error).message };
      }
    }
  }
  return { reason: 'native-aio is not installed' };
}
