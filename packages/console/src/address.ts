import { useEffect, useState } from 'preact/hooks';

/** The page's address behind the `#`: `/databases/shop/orders?page=2`. */
export interface Address {
  readonly parts: readonly string[];
  readonly parameters: URLSearchParams;
}

/** The link to a page. */
export function addressOf(...parts: readonly string[]): string {
  return `#/${parts.map(encodeURIComponent).join('/')}`;
}

export function useAddress(): Address {
  const [address, setAddress] = useState(read);
  useEffect(() => {
    const change = (): void => setAddress(read());
    addEventListener('hashchange', change);
    change();
    return () => removeEventListener('hashchange', change);
  }, []);
  return address;
}

/** Changes the parameters of the present page, without a step in the browser's history. */
export function setParameters(parameters: URLSearchParams): void {
  const [path] = location.hash.split('?');
  history.replaceState(null, '', parameters.size === 0 ? path : `${path}?${parameters}`);
  dispatchEvent(new HashChangeEvent('hashchange'));
}

function read(): Address {
  const [path = '', ...query] = location.hash.replace(/^#\/?/, '').split('?');
  return { parts: path.split('/').map(decoded), parameters: new URLSearchParams(query.join('?')) };
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}
