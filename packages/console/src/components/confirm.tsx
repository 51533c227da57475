import { useEffect, useRef, useState } from 'preact/hooks';
import { Notice } from './notice.tsx';

interface ConfirmProps {
  readonly title: string;
  /** What happens then, in a sentence. */
  readonly text: string;
  /** The text of the button, a verb. */
  readonly action: string;
  readonly run: () => Promise<unknown>;
  readonly close: () => void;
}

/** Asks before something is done that cannot be taken back, and shows why it has failed. */
export function Confirm({ action, close, run, text, title }: ConfirmProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [problem, setProblem] = useState<string>();
  const [isBusy, setBusy] = useState(false);
  useEffect(() => dialog.current?.showModal(), []);
  const confirm = (): void => {
    setBusy(true);
    run().then(close, (error: Error) => {
      setProblem(error.message);
      setBusy(false);
    });
  };
  return (
    <dialog ref={dialog} onClose={close} aria-labelledby="question">
      <h2 id="question">{title}</h2>
      <p>{text}</p>
      {problem && <Notice tone="bad">{problem}</Notice>}
      <div class="buttons">
        <button type="button" onClick={close}>
          Cancel
        </button>
        <button type="button" class="danger" disabled={isBusy} onClick={confirm}>
          {isBusy ? 'Please wait…' : action}
        </button>
      </div>
    </dialog>
  );
}
