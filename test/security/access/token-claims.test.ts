import t from 'tap';
import { firstValidSecondAt } from '../../../src/gateway/access/grant.ts';
import { checkClaims } from '../../../src/security/access/token-claims.ts';

const second = 1_800_000_000;

function isAccepted(iat: number, nowMs: number): boolean {
  try {
    checkClaims({ iat }, [], nowMs);
    return true;
  } catch {
    return false;
  }
}

t.test(
  'a revocation ends every token that has been accepted, even in the same instant',
  async (t) => {
    const survivors = [];
    for (let nowMs = second * 1000; nowMs < second * 1000 + 1000; nowMs += 50) {
      for (const iat of [0, 0.5, 1, 1.5, 2, 30].map((lead) => second + lead))
        if (isAccepted(iat, nowMs) && iat >= firstValidSecondAt(nowMs))
          survivors.push({ iat, nowMs });
    }
    t.strictSame(survivors, []);
  },
);

t.test("the issuer's clock may be 250 ms ahead", async (t) => {
  t.ok(isAccepted(second, second * 1000 - 250));
  t.notOk(isAccepted(second, second * 1000 - 251));
});
