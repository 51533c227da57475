import { Dialog, type DialogProps } from './dialog.tsx';

interface ConfirmProps extends Pick<DialogProps, 'title' | 'action' | 'run' | 'close'> {
  /** A sentence that describes the consequences. */
  readonly text: string;
  /** The SQL that the action applies to. */
  readonly sql?: string | undefined;
}

/** Asks for confirmation before an irreversible action, and shows the error if the action fails. */
export function Confirm({ sql, text, ...dialog }: ConfirmProps) {
  return (
    <Dialog {...dialog} isDangerous>
      {sql && <pre class="wrapped">{sql}</pre>}
      <p>{text}</p>
    </Dialog>
  );
}
