import { type Cell, hexOf } from './sql-dump-rows.ts';

/** The values of a row's key, or of its first columns. */
export type Key = readonly Cell[];

/** How many bytes of a string are varied: after the prefix that it shares with a bound, or without one. */
const variedBytes = { bounded: 12, open: 256 };

/** Returns an expression for a value. It has no affinity, so a comparison converts nothing. */
export function sqlOf({ bytes, type }: Cell): string {
  if (type === 'literal') return bytes.toString();
  return type === 'text' ? `(''||${hexOf(bytes)})` : hexOf(bytes);
}

/**
 * Yields values between two others, first far from `from` and then ever closer to it.
 * @param to if it is missing or of another type, the values span all that are above or below `from`
 */
export function* probesToward(from: Cell, to: Cell | undefined, rises: boolean): Iterable<Cell> {
  const { type } = from;
  const scale = type === 'literal' ? numberScale : stringScale;
  const { bytesAt, end, start } = scale(
    from.bytes,
    to?.type === type ? to.bytes : undefined,
    rises,
  );
  for (let distance = end - start; distance !== 0n; ) {
    distance = (distance * 7n) / 8n;
    yield { type, bytes: bytesAt(start + distance) };
  }
}

/** Maps two values, and those between them, to integers. */
interface Scale {
  readonly start: bigint;
  readonly end: bigint;
  bytesAt(position: bigint): Buffer;
}

function numberScale(from: Buffer, to: Buffer | undefined, rises: boolean): Scale {
  const wholePart = (literal: Buffer): bigint =>
    BigInt(/^-?\d+/.exec(literal.toString())?.[0] ?? 0);
  const end = to ? wholePart(to) : (rises ? 1n : -1n) << 63n;
  return { start: wholePart(from), end, bytesAt: (position) => Buffer.from(String(position)) };
}

/**
 * Reads strings as numbers whose digits are the bytes that occur in them, and the decimal digits.
 * With all 256 bytes, nearly every probe would fall between the keys of the same two rows.
 */
function stringScale(from: Buffer, to: Buffer | undefined, rises: boolean): Scale {
  const shared = to ? from.findIndex((byte, at) => byte !== to[at]) : 0;
  const prefix = from.subarray(0, shared < 0 ? from.length : shared);
  const end = prefix.length + (to ? variedBytes.bounded : variedBytes.open);
  const [one = [], other = []] = [from, to].map((bytes) => bytes?.subarray(prefix.length, end));
  const digits = [...new Set([0, ...Buffer.from('0123456789'), ...one, ...other, 255])].sort(
    (a, b) => a - b,
  );
  const base = BigInt(digits.length);
  const places = Array.from(
    { length: Math.max(one.length, other.length) },
    (_, at) => base ** BigInt(at),
  ).reverse();
  const positionOf = (bytes: ArrayLike<number>): bigint =>
    places.reduce((sum, place, at) => sum + place * BigInt(digits.indexOf(bytes[at] ?? 0)), 0n);
  return {
    start: positionOf(one),
    end: to === undefined && rises ? base ** BigInt(places.length) : positionOf(other),
    bytesAt: (position) =>
      Buffer.from([
        ...prefix,
        ...places.map((place) => digits[Number((position / place) % base)] ?? 0),
      ]),
  };
}
