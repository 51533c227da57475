import type { ContactFailure } from '../protocol/report.ts';

/** For each step of reaching a member: how to say that it has failed, and what to do about it. */
const contactSteps: { readonly [step: string]: { text: string; remedy?: string } } = {
  lookup: {
    text: 'the name lookup failed',
    remedy: 'start the server if it is down, and check its DNS record and the hosts file',
  },
  connection: { text: 'the connection failed' },
  certificate: {
    text: 'the certificate check failed',
    remedy: 'give both servers certificates for their addresses from the same CA',
  },
  clock: {
    text: "a clock is outside a certificate's validity",
    remedy: 'correct the clocks of both servers, or renew the certificate if they are right',
  },
  response: { text: 'the connection opened, but the request failed' },
};

/** Describes a failed attempt to reach a member. */
export function failureText({ reason, step }: ContactFailure): string {
  return `${contactSteps[step]?.text ?? step}: ${reason}`;
}

/** Returns what to do about a failure, unless it only suggests that a server or the network is down. */
export function remedyFor(failure: ContactFailure | undefined): string | undefined {
  return failure && contactSteps[failure.step]?.remedy;
}
