import type { Viewer } from '../api.ts';
import type { Live } from '../live.ts';

/** The props that every page receives. */
export interface PageProps {
  readonly live: Live;
  readonly viewer: Viewer;
  /** The route segments that follow the page's name. */
  readonly rest: readonly string[];
  readonly parameters: URLSearchParams;
}
