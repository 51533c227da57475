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
  /** The text of the button that closes the dialog without its action. */
  readonly cancelText?: string;
  /** Closing the dialog would lose input, so Escape asks first. */
  readonly hasEdits?: boolean;
  /** The dialog closes when this resolves. */
  readonly run?: (form: FormData) => Promise<unknown>;
  readonly close: () => void;
}

/** A form above the page. It stays open when its action fails, and shows why. */
export function Dialog(props: DialogProps) {
  const { title, children, action, isDangerous, isWide, otherButtons, run, close } = props;
  const { cancelText = action === undefined ? 'Close' : 'Cancel', hasEdits = false } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const [isAsking, setAsking] = useState(false);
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
  const dismiss = (event: Event): void => {
    event.preventDefault();
    if (isBusy) return;
    if (hasEdits) setAsking(true);
    else end();
  };
  // Browsers let a page veto only the first of several `cancel` events, so the key itself is handled.
  const dismissOnEscape = (event: KeyboardEvent): void => {
    if (event.key !== 'Escape' || event.isComposing) return;
    if (event.repeat) event.preventDefault();
    else dismiss(event);
  };
  const answered = (discards: boolean): void => {
    setAsking(false);
    if (discards) end();
  };
  return (
    <>
      <dialog
        ref={dialog}
        class={isWide ? 'wide' : ''}
        aria-labelledby={titleId}
        onClose={close}
        onCancel={dismiss}
        onKeyDown={dismissOnEscape}
      >
        <form onSubmit={submit}>
          <h2 id={titleId}>{title}</h2>
          <div class="content">{children}</div>
          {problem && <Notice tone="bad">{problem}</Notice>}
          <div class="buttons">
            {otherButtons}
            <span class="space" />
            <button type="button" disabled={isBusy} onClick={end}>
              {cancelText}
            </button>
            {action !== undefined && (
              <button type="submit" class={isDangerous ? 'danger' : 'main'} disabled={isBusy}>
                {isBusy ? 'Please wait…' : action}
              </button>
            )}
          </div>
        </form>
      </dialog>
      {isAsking && <DiscardQuestion answered={answered} />}
    </>
  );
}

/** Reports the answer only after it has closed, so that the focus returns through both dialogs in order. */
function DiscardQuestion({ answered }: { answered: (discards: boolean) => void }) {
  const discards = useRef(false);
  const discard = async (): Promise<void> => {
    discards.current = true;
  };
  return (
    <Dialog
      title="Discard your changes?"
      action="Discard"
      cancelText="Keep editing"
      isDangerous
      run={discard}
      close={() => answered(discards.current)}
    >
      <p>Your changes have not been saved.</p>
    </Dialog>
  );
}
