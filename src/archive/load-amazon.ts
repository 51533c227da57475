import { createRequire } from 'node:module';

/** Amazon's packages. */
export type Amazon = typeof import('./amazon.ts');

/** In a variable, so that the compiler does not put the packages into every program. */
const source = './amazon.ts';

/** Loads Amazon's packages, which takes time and memory. */
export async function loadAmazon(): Promise<Amazon> {
  // The pinned versions support Node.js 20. Their notice that later versions will not is nothing that an operator can act on.
  // biome-ignore lint/style/noProcessEnv: the packages have no other switch
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED = 'true';
  const isSource = import.meta.url.endsWith('.ts');
  return isSource ? import(source) : createRequire(import.meta.url)('./amazon.cjs');
}
