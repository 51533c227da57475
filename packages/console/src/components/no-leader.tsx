import type { Status } from '../api.ts';
import { Notice } from './notice.tsx';

/** Explains why a page that reads from the leader has stopped updating, if it has. */
export function NoLeader({ status }: { status: Status }) {
  if (status.leader !== undefined) return null;
  return (
    <Notice tone="bad">No leader. This page will update when the cluster has one again.</Notice>
  );
}
