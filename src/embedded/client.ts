/**
 * The entry point of the `dqlited` package. It re-exports the client library, and configures it to
 * use dqlited's native addon for connecting to abstract Unix sockets (`@NAME`) on Node.js 20.
 */

import { connectTo } from '../runtime/native/endpoints.ts';
import { useAbstractDial } from '../wire/socket.ts';

export * from '../client/index.ts';

useAbstractDial(connectTo);
