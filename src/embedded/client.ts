/** What programs import from `dqlited`: the client library, which here can use the addon to reach `@NAME` on Node.js 20. */
import { useAbstractDial } from '../../packages/client/src/socket.ts';
import { connectTo } from '../native/endpoints.ts';

export * from '../../packages/client/src/index.ts';

useAbstractDial(connectTo);
