/** Finds secrets by their form. The first group is the part that may be shown. */
const secretForms = [
  /(dqlited-join:)[\w-]+/g,
  /(authorization\W{1,6}(?:Basic|Bearer) )[^\s"']+/gi,
  /(\beyJ)[\w-]{1,500}\.eyJ[\w.-]+/g,
  /(\bscrypt:)[\w+/=:$.-]+/g,
  /(:\/\/)[^\s/]{1,500}(?=@)/g,
  /(-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----)[^-]+/g,
];

/** A text for a log or a message: without tokens, passwords in URLs and headers, hashes of passwords, and private keys. */
export function withoutSecrets(text: string): string {
  return secretForms.reduce((rest, form) => rest.replace(form, '$1***'), text);
}
