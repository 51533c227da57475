import { Dialog, type DialogProps } from './dialog.tsx';

interface ConfirmProps extends Pick<DialogProps, 'title' | 'action' | 'run' | 'close'> {
  /** A sentence that describes the consequences. */
  readonly text: string;
}

/** Asks for confirmation before an irreversible action, and shows the error if the action fails. */
export function Confirm({ text, ...dialog }: ConfirmProps) {
  return (
    <Dialog {...dialog} isDangerous>
      <p>{text}</p>
    </Dialog>
  );
}
