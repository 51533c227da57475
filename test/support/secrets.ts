/** The forms of the passwords, tokens and keys that tests use. */
const secrets = new RegExp(
  [
    // The passwords of tests begin with these words. In a header they are in base64, behind the name of the user.
    'let(?: |%20)me(?: |%20)(?:see|do|in)',
    '(?:Basic|Bearer) [\\w+/]{8}',
    'scrypt:\\d',
    'eyJ[\\w-]+\\.eyJ',
    'dqlited-join:[\\w-]{8}',
    // The beginnings of private keys on the curve P-256, in base64.
    'MIGHAgEAMBMGByqGSM49|MHcCAQEE',
  ].join('|'),
);

/** Fails the test when a log has a secret. The log of every server that a test starts comes through here. */
export function refuseSecrets(log: string): void {
  const found = secrets.exec(log);
  if (found === null) return;
  const around = log.slice(Math.max(0, found.index - 300), found.index + 100);
  throw new Error(`a server has written a secret into its log: ${around}`);
}
