import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Notice } from './notice.tsx';

export interface DialogProps {
  readonly title: string;
  readonly children: ComponentChildren;
  /** The text of the main button, a verb. Undefined: there is nothing to do but to close the dialog. */
  readonly action: string | undefined;
  readonly isDangerous?: boolean;
  readonly isWide?: boolean;
  readonly otherButtons?: ComponentChildren;
  /** The dialog closes when this resolves. */
  readonly run?: (form: FormData) => Promise<unknown>;
  readonly close: () => void;
}

/** A form above the page. It stays open when its action fails, and shows why. */
export function Dialog(props: DialogProps) {
  const { title, children, action, isDangerous, isWide, otherButtons, run, close } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  const [problem, setProblem] = useState<string>();
  const [isBusy, setBusy] = useState(false);
  useLayoutEffect(() => dialog.current?.showModal(), []);
  // The browser gives the focus back to where it was only if the dialog is closed, and not just removed.
  const end = (): void => dialog.current?.close();
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    if (isBusy || run === undefined) return;
    setBusy(true);
    setProblem(undefined);
    run(new FormData(event.currentTarget as HTMLFormElement)).then(end, (error: Error) => {
      setProblem(error.message);
      setBusy(false);
    });
  };
  return (
    <dialog
      ref={dialog}
      class={isWide ? 'wide' : ''}
      aria-labelledby={titleId}
      onClose={close}
      onCancel={(event) => isBusy && event.preventDefault()}
    >
      <form onSubmit={submit}>
        <h2 id={titleId}>{title}</h2>
        <div class="content">{children}</div>
        {problem && <Notice tone="bad">{problem}</Notice>}
        <div class="buttons">
          {otherButtons}
          <span class="space" />
          <button type="button" disabled={isBusy} onClick={end}>
            {action === undefined ? 'Close' : 'Cancel'}
          </button>
          {action !== undefined && (
            <button type="submit" class={isDangerous ? 'danger' : 'main'} disabled={isBusy}>
              {isBusy ? 'Please wait…' : action}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}
