import { createRequire } from 'node:module';

/** The exports of the AWS SDK bundle. */
export type Amazon = typeof import('./amazon.ts');

/**
 * The path is kept in a variable so that the bundler does not inline the SDK into every program.
 */
const source = './amazon.ts';

/** Loads the AWS SDK on demand, since it costs startup time and memory. */
export async function loadAmazon(): Promise<Amazon> {
  // The pinned SDK versions support Node.js 20. Suppress their warning that future versions will
  // not, which operators cannot act on.
  // biome-ignore lint/style/noProcessEnv: the SDK has no other way to set this
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED = 'true';
  const isSource = import.meta.url.endsWith('.ts');
  return isSource ? import(source) : createRequire(import.meta.url)('./amazon.cjs');
}
