import type { Viewer } from '../api.ts';
import type { Live } from '../live.ts';

/** The properties of every page. */
export interface PageProps {
  readonly live: Live;
  readonly viewer: Viewer;
  /** The parts of the address behind the name of the page. */
  readonly rest: readonly string[];
  readonly parameters: URLSearchParams;
}
