import { isMainThread } from 'node:worker_threads';
import '../../support/steady-clock/preload.cjs';

// Simulates faulty RAM by changing a byte in every page of a server's memory that contains the text
// "needle".
if (isMainThread) {
  const blocks = [];
  const Original = globalThis.SharedArrayBuffer;
  globalThis.SharedArrayBuffer = class extends Original {
    constructor(...parameters) {
      super(...parameters);
      blocks.push(new WeakRef(this));
    }
  };
  process.on('SIGUSR2', () => {
    for (const block of blocks) {
      const memory = block.deref();
      if (memory === undefined) continue;
      const bytes = Buffer.from(memory);
      for (let at = bytes.indexOf('needle'); at >= 0; at = bytes.indexOf('needle', at + 1)) {
        bytes[at] = 'N'.charCodeAt(0);
      }
    }
  });
}
