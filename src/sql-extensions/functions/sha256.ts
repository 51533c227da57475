import type { EngineHost } from '../../sql/engines/host.ts';
import type { Call, ScalarFunction } from './call.ts';

const pieceBytes = 65_536;
const work = { hash: 2000, byte: 2 } as const;

/** Implements `sha256(x)`, which returns a blob. */
export function sha256Function(host: EngineHost): ScalarFunction {
  return {
    argumentCount: 1,
    deterministic: true,
    run: (call) => (call.isNull(0) ? null : host.sha256(piecesOf(call))),
  };
}

/** Splits the argument into chunks, so that the statement can be interrupted between them. */
function* piecesOf(call: Call): Iterable<Uint8Array> {
  const bytes = call.bytes(0);
  call.spend(work.hash);
  for (let start = 0; start < bytes.length; start += pieceBytes) {
    if (start > 0) call.spend(pieceBytes * work.byte);
    yield bytes.subarray(start, start + pieceBytes);
  }
}
