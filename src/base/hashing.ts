// biome-ignore lint/correctness/noUnresolvedImports: the rule misses the default export in the package's types
import xxhash, { type XXHashAPI } from 'xxhash-wasm';

let hashing: Promise<XXHashAPI> | undefined;

/** Loads the xxhash library on first use. */
export function loadHashing(): Promise<XXHashAPI> {
  hashing ??= xxhash();
  return hashing;
}
