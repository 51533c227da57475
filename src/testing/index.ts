/**
 * The entry point of `dqlited/testing` (see docs/guides/testing.md). The package's type declarations are
 * generated from the files listed here, so those files must export only the public API.
 */
export { startTestCluster, type TestCluster } from './test-cluster.ts';
export type { TestServer } from './test-server.ts';
