import { useEffect, useState } from 'preact/hooks';
import { mayLeave } from './leaving.ts';

/** The current route, parsed from a URL fragment such as `#/databases/shop/orders?page=2`. */
export interface Address {
  readonly parts: readonly string[];
  readonly parameters: URLSearchParams;
}

/** Builds a link to a page. */
export function addressOf(...parts: readonly string[]): string {
  return `#/${parts.map(encodeURIComponent).join('/')}`;
}

export function useAddress(): Address {
  const [address, setAddress] = useState(read);
  useEffect(() => {
    let shown = location.href;
    const change = (): void => {
      // A page cannot prevent the Back button, so it returns to its address afterwards.
      if (location.href !== shown && !mayLeave()) history.pushState(null, '', shown);
      shown = location.href;
      setAddress(read());
    };
    addEventListener('hashchange', change);
    change();
    return () => removeEventListener('hashchange', change);
  }, []);
  return address;
}

/**
 * Replaces the current page's query parameters without adding an entry to the browser's history.
 */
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
