// SPDX-License-Identifier: MIT
import type { ComponentChildren, ComponentProps } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Outcome } from "./api";
import { capitalize } from "./format";
import { Alert } from "./widgets";

export type Values = Record<string, string>;

interface FormProps {
  verb: string;
  danger?: boolean;
  submit: (values: Values) => Promise<Outcome>;
  close?: () => void;
  children: ComponentChildren;
}

/** Closes after success, unless the cluster added a note that the operator should read. */
export function Form({ verb, danger, submit, close, children }: FormProps) {
  const [state, setState] = useState<Outcome & { busy?: boolean; error?: string }>({});
  const send = (event: SubmitEvent) => {
    event.preventDefault();
    if (state.busy) return;
    setState({ busy: true });
    submit(Object.fromEntries(new FormData(event.target as HTMLFormElement)) as Values).then(
      ({ note }) => (close && !note ? close() : setState({ note })),
      (error: Error) => setState({ error: error.message }),
    );
  };
  const finished = close && state.note;
  return (
    <form onSubmit={send}>
      {!finished && children}
      <Alert message={state.error} />
      {state.note && (
        <p class="notice warn" role="status">
          Accepted. {capitalize(state.note)}
        </p>
      )}
      <footer class="actions">
        {close && (
          <button type="button" onClick={close}>
            {finished ? "Close" : "Cancel"}
          </button>
        )}
        {!finished && (
          <button type="submit" class={danger ? "danger" : "primary"} aria-busy={state.busy}>
            {verb}
          </button>
        )}
      </footer>
    </form>
  );
}

export interface Prompt extends FormProps {
  title: string;
}
export type Ask = (prompt: Prompt) => void;

function Dialog({ prompt, onClose }: { prompt: Prompt; onClose: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => dialog.current?.showModal(), [prompt]);
  return (
    <dialog ref={dialog} onClose={onClose} aria-label={prompt.title}>
      <h2>{prompt.title}</h2>
      <Form {...prompt} close={() => dialog.current?.close()} />
    </dialog>
  );
}

/** A prompt is fixed when it opens, so a refresh cannot change what the operator confirms. */
export function useDialog(): [ComponentChildren, Ask] {
  const [prompt, setPrompt] = useState<Prompt>();
  return [prompt && <Dialog prompt={prompt} onClose={() => setPrompt(undefined)} />, setPrompt];
}

export function Field({ label, ...input }: { label: string } & ComponentProps<"input">) {
  return (
    <label>
      {label}
      <input required autocomplete="off" {...input} />
    </label>
  );
}

type SelectProps = { label: string; options: [value: string, text: string][] } & ComponentProps<"select">;

export function Select({ label, options, ...select }: SelectProps) {
  return (
    <label>
      {label}
      <select required {...select}>
        {options.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}
