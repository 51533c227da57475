import { isMainThread } from 'node:worker_threads';

// Changes a byte in the memory of a server, as a broken memory chip would: in every page that holds the text "needle".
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
