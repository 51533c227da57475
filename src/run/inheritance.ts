// What the program would have inherited if it had been started directly. Node.js changes much of that
// as it starts, so bin/dqlited records it first. native-aio/vfs/supervisor/inheritance.rs restores it.

import { isUtf8 } from 'node:buffer';
import { ownStartup } from '../runtime/native/linux-system.ts';
import type { Environment } from './environment.ts';

export interface Inheritance {
  /** The program and its arguments. Like the environment, they may contain escaped bytes. */
  readonly words: readonly string[];
  readonly environment: Environment;
  /** The open descriptors, in no particular order. */
  readonly descriptors: readonly number[];
  /** Bit 0 represents signal 1. */
  readonly ignoredSignals: bigint;
  readonly blockedSignals: bigint;
  /** The soft limit on open files, or 0 if it is unknown. */
  readonly maxFiles: number;
}

export const standardStreams: readonly number[] = [0, 1, 2];

/** A byte that Node.js cannot pass on as it is becomes the character with this code plus its own. */
const escapeBase = 0x10ff00;

/**
 * @param words the program and its arguments, as Node.js has decoded them
 * @param own the environment of this process
 */
export function inheritanceOf(words: readonly string[], own: Environment): Inheritance {
  const state = own.DQLITED_CALLER ?? '';
  const field = (name: string) => new RegExp(`^${name}:\\s*(.*)`, 'm').exec(state)?.[1];
  const descriptors = field('Descriptors')?.match(/\d+(?= |$)/g);
  return {
    words: originalWords(words),
    environment: state === '' ? originalEnvironment(own) : recordedEnvironment(own),
    descriptors: descriptors?.map(Number) ?? [...standardStreams, ...activatedSockets(own)],
    ignoredSignals: BigInt(`0x${field('SigIgn') ?? 0}`),
    blockedSignals: BigInt(`0x${field('SigBlk') ?? 0}`),
    maxFiles: Number(field('MaxFiles')) || 0,
  };
}

function recordedEnvironment(own: Environment): Environment {
  const parts: string[] = [];
  for (let part = own.DQLITED_CALLER_0; part; part = own[`DQLITED_CALLER_${parts.length}`])
    parts.push(part);
  return variablesIn(Buffer.from(parts.join(''), 'base64'));
}

/** Without a record, as after `node bin/dqlited`, only the bytes that are not UTF-8 can be restored. */
function originalEnvironment(own: Environment): Environment {
  const originals = variablesIn(ownStartup('environ'));
  const entries = Object.entries(own).map(([name, value]) => [
    name,
    value?.includes('\ufffd') ? (originals[name] ?? value) : value,
  ]);
  return Object.fromEntries(entries);
}

function variablesIn(block: Buffer): Environment {
  const entries = stringsIn(block).map((bytes) => /^([^=]+)=(.*)$/s.exec(escaped(bytes))?.slice(1));
  return Object.fromEntries(entries.filter((entry) => entry !== undefined));
}

/** Node.js has replaced any bytes that are not UTF-8, but the kernel still has them. */
function originalWords(words: readonly string[]): string[] {
  const originals = stringsIn(ownStartup('cmdline')).slice(-words.length);
  return words.map((word, at) => {
    const original = originals[at];
    return escaped(original?.toString() === word ? original : Buffer.from(word));
  });
}

/** Splits strings that each end with a NUL. */
function stringsIn(bytes: Buffer): Buffer[] {
  const strings = bytes.toString('latin1').split('\0').slice(0, -1);
  return strings.map((text) => Buffer.from(text, 'latin1'));
}

function escaped(bytes: Buffer): string {
  const text = bytes.toString();
  if (isUtf8(bytes) && !/[\u{10ff80}-\u{10ffff}]/u.test(text)) return text;
  const characterOf = (byte: number) => String.fromCodePoint(byte + (byte < 0x80 ? 0 : escapeBase));
  return Array.from(bytes, characterOf).join('');
}

/** Returns the sockets that systemd has passed to this process. See sd_listen_fds(3). */
function activatedSockets({ LISTEN_FDS = '', LISTEN_PID }: Environment): number[] {
  const isOurs = LISTEN_PID === String(process.pid) && /^\d{1,3}$/.test(LISTEN_FDS);
  const length = isOurs ? Number(LISTEN_FDS) : 0;
  return Array.from({ length }, (_, at) => standardStreams.length + at);
}
