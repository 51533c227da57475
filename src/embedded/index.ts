/**
 * The entry point of `dqlited/server` (see docs/guides/embedding.md). The package's type declarations are
 * generated from the files listed here, so those files must export only the public API.
 */
export type {
  AggregateOptions,
  Extension,
  FunctionOptions,
  SqlArgument,
  Sqlite,
  SqlResult,
} from '../base/extension-api.ts';
export type { EmbeddedServer, ServerEvents } from './embedded-server.ts';
export type { LogLine } from './log-line.ts';
export type { ServerSettings } from './server-settings.ts';
export { type StartOptions, startServer } from './start-server.ts';
