import t from 'tap';
import { hardwareKinds, verifyDelays } from '../../bench/lib/shop/hardware.ts';

const delayed = {
  system: 'theirs',
  commitMs: 3,
  flushesPerCommit: 2,
  flushMs: 1.2,
  packetsPerCommit: 4,
  roundTripMs: 0.55,
};

t.test('a system that escapes a slow disk or the slow network is refused', (t) => {
  t.doesNotThrow(() => verifyDelays(delayed, hardwareKinds.realistic));
  const escapes = {
    commitMs: 1.2,
    flushesPerCommit: 1,
    flushMs: 0.2,
    packetsPerCommit: 0,
    roundTripMs: Number.NaN,
  };
  for (const [name, value] of Object.entries(escapes)) {
    t.throws(
      () => verifyDelays({ ...delayed, [name]: value }, hardwareKinds.realistic),
      new RegExp(`do not apply to theirs: ${name} is`),
    );
  }
  t.end();
});
