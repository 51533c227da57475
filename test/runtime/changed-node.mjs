/**
 * Imitates a release of Node.js in which a private interface has changed. Preload this module with
 * the name of the interface as the query of its URL.
 */
import { createRequire, syncBuiltinESMExports } from 'node:module';
import { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import v8 from 'node:v8';

const require = createRequire(import.meta.url);
const { binding } = process;

function removeBinding(removed) {
  process.binding = (name) => {
    if (name === removed) throw new Error(`No such module: ${name}`);
    return binding(name);
  };
}

// Most of these leave every method in place, so that only a probe of its behavior can tell.
const changes = {
  nothing() {},
  'socket-handles'() {
    const { prototype } = binding('tcp_wrap').TCP;
    const { useUserBuffer } = prototype;
    // The public `onread` option calls this before connecting, and must keep working.
    prototype.useUserBuffer = function (buffer) {
      if (this.fd < 0) useUserBuffer.call(this, buffer);
    };
  },
  'batched-reads'() {
    const { SocketReader } = require('../../native-aio/index.js').addon;
    SocketReader.prototype.start = () => {};
  },
  'tls-handles'() {
    const { _handle: handle } = new TLSSocket(new Socket(), { ca: [] });
    Object.getPrototypeOf(handle).useUserBuffer = () => {};
  },
  'openssl-hooks'() {
    TLSSocket.prototype.getFinished = () => Buffer.alloc(32);
  },
  'socket-handover': () => removeBinding('pipe_wrap'),
  'http-upgrades'() {
    require('node:http');
    require('node:_http_common').HTTPParser.kOnExecute = 99;
  },
  'v8-flags'() {
    const { setFlagsFromString } = v8;
    v8.setFlagsFromString = (flag) => setFlagsFromString(flag.replace('retain-maps', 'renamed'));
    syncBuiltinESMExports();
  },
};

changes[new URL(import.meta.url).search.slice(1)]();
