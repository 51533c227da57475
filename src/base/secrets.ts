/** Patterns that match secrets. The first capture group is the part that is safe to show. */
const secretForms = [
  /(dqlited-join:)[\w-]+/g,
  /(authorization\W{1,6}(?:Basic|Bearer) )[^\s"']+/gi,
  /(\beyJ)[\w-]{1,500}\.eyJ[\w.-]+/g,
  /(\bscrypt:)[\w+/=:$.-]+/g,
  /(:\/\/)[^\s/]{1,500}(?=@)/g,
  /(-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----)[^-]+/g,
];

/**
 * Redacts tokens, passwords in URLs and headers, password hashes and private keys from a log line
 * or message.
 */
export function withoutSecrets(text: string): string {
  return secretForms.reduce((rest, form) => rest.replace(form, '$1***'), text);
}
