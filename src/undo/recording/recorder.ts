import type { Annotation } from '../../protocol/annotation.ts';
import type { WriteRecorder } from '../../sql/engines/core.ts';
import { ConnectionRecord } from './connection-record.ts';
import { rowWatcher } from './row-watcher.ts';
import { WatchedWrite } from './watched-write.ts';

/** Without a pre-update hook, any transaction may have deleted or recreated rows. */
const unwatched: Annotation = { standsAlone: true };

/** Records what `dqlited undo` cannot learn from the pages of a transaction. */
export const undoRecorder: WriteRecorder = ({ build: { preupdate, table } }) => {
  if (preupdate === undefined) {
    return () => ({ stepperFor: () => undefined, follow() {}, annotate: () => unwatched });
  }
  const watcher = rowWatcher(table, preupdate);
  return (connection) => {
    const record = new ConnectionRecord(connection.file, watcher);
    return {
      stepperFor: (sql) => new WatchedWrite(connection, record, watcher, sql),
      follow: (control) => record.reuse?.follow(control),
      annotate: () => record.annotate(),
    };
  };
};
