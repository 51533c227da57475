import { Dialog, type DialogProps } from './dialog.tsx';

interface ConfirmProps extends Pick<DialogProps, 'title' | 'action' | 'run' | 'close'> {
  /** What happens then, in a sentence. */
  readonly text: string;
}

/** Asks before something is done that cannot be taken back, and shows why it has failed. */
export function Confirm({ text, ...dialog }: ConfirmProps) {
  return (
    <Dialog {...dialog} isDangerous>
      <p>{text}</p>
    </Dialog>
  );
}
