import { crc } from '../disk/crc.ts';

/**
 * Encodes a small record as a line of JSON and a line with the CRC-32 of that JSON. Whatever follows
 * is ignored, so a file can be overwritten in place.
 */
export function encodeChecked(format: number, record: object): Buffer {
  const json = JSON.stringify({ format, ...record });
  return Buffer.from(`${json}\n${crc(Buffer.from(json))}\n`);
}

/** The inverse of `encodeChecked`. Returns undefined if the text is damaged or in another format. */
export function decodeChecked<Fields>(format: number, text: string): Fields | undefined {
  const [json = '', checksum] = text.split('\n');
  if (json === '' || checksum !== String(crc(Buffer.from(json)))) return undefined;
  const { format: found, ...fields } = JSON.parse(json);
  return found === format ? fields : undefined;
}
