import type { ContactFailure } from '../../protocol/report.ts';
import { isServerError } from '../client-error.ts';
import { dialErrorOf } from '../dialing/dial-error.ts';
import { refusalOf } from '../socket.ts';
import { tlsProblemOf } from '../tls-errors.ts';

const outsideValidity = /has expired|not valid yet/;

/** Finds the step at which an attempt to query another server has failed. */
export function contactFailureOf(error: Error): ContactFailure {
  const attempt = dialErrorOf(error);
  if (attempt?.step === 'certificate') {
    const reason = tlsProblemOf(attempt) ?? attempt.message;
    if (!outsideValidity.test(reason)) return { step: 'certificate', reason };
    const now = `${new Date().toISOString().slice(0, 16)}Z`;
    return { step: 'clock', reason: `${reason} (the connecting server's clock says ${now})` };
  }
  if (attempt !== undefined) {
    return { step: attempt.step, reason: refusalOf(error) ?? attempt.message };
  }
  // The other server checks this one's certificate after the handshake, and by its own clock.
  const { message } = error;
  if (!isServerError(error, 'certificateNeeded', 'tlsNeeded')) {
    return { step: 'response', reason: message };
  }
  const step = outsideValidity.test(message) ? 'clock' : 'certificate';
  return { step, reason: `it answers "${message}"` };
}
