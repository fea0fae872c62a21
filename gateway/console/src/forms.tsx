// SPDX-License-Identifier: MIT
import type { ComponentChildren, ComponentType } from "preact";
import { useContext, useEffect, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { consequences } from "./destructive";
import type { Field, Option, Parsed, Texts } from "./fields";
import { ClusterContext, may, type Right } from "./model";
import { Alert, Message } from "./widgets";

const PREVIEW_DELAY_MS = 250;
const ITEMS_SHOWN = 100;

type Fields = Record<string, Field<unknown>>;
type Values<F extends Fields> = { [Key in keyof F]: F[Key] extends Field<infer T> ? T : never };

/** With a note or a result, the dialog stays open for the operator to read it. */
export type Outcome = { note?: string; result?: ComponentChildren } | void;

/** Of a submission that takes long. */
export interface Progress {
  text: string;
  done: number;
  total: number;
}

export interface GuideProps {
  texts: Texts;
  /** Undefined while a field is invalid or being edited. */
  values?: Record<string, unknown>;
  fill: (texts: Texts) => void;
}

export interface Prompt<F extends Fields = Fields> {
  title: string;
  verb: string;
  danger?: boolean;
  /** The operationId that it submits. The dialog says what that destroys, and how to undo it. */
  operation?: string;
  /** It submits the operation for each of several objects. */
  bulk?: boolean;
  /** Replaces the general way to undo the operation. */
  undo?: string;
  text?: ComponentChildren;
  fields?: F;
  /** Shown beside the fields, and follows them. */
  guide?: ComponentType<GuideProps>;
  /** Edits settings: nothing is sent unless one of them has changed. */
  edits?: boolean;
  /** `changed` has only the values that differ from the field's present setting or initial text. */
  submit(values: Values<F>, changed: Partial<Values<F>>, report: (progress: Progress) => void): Promise<Outcome>;
}

export const prompt = <F extends Fields>(definition: Prompt<F>) => definition as unknown as Prompt;

const clean = (field: Field<unknown>, text: string) => (field.control === "password" ? text : text.trim());

async function parse(field: Field<unknown>, text: string): Promise<Parsed<unknown>> {
  return field.current && text === field.initial ? field.current : await field.parse(clean(field, text));
}

/** The fields that are shown, in order. A choice that is no longer offered falls back to the first. */
function visible(fields: Fields, typed: Texts) {
  const texts: Texts = {};
  return Object.entries(fields).flatMap(([key, field]) => {
    if (field.shown && !field.shown(texts)) return [];
    const options = field.options?.(texts);
    const wanted = typed[key] ?? field.initial;
    texts[key] = options && !options.some(([value]) => value === wanted) ? (options[0]?.[0] ?? "") : wanted;
    return [{ key, field, options, text: texts[key] }];
  });
}

function usePreview(field: Field<unknown>, text: string) {
  const [state, setState] = useState<{ text?: string; preview?: string; error?: string }>({});
  useEffect(() => {
    if (text === field.initial || field.options) return;
    let wanted = true;
    const timer = setTimeout(() => {
      parse(field, text).then(
        ({ preview }) => wanted && setState({ text, preview }),
        (error: Error) => wanted && setState({ text, error: error.message }),
      );
    }, PREVIEW_DELAY_MS);
    return () => {
      wanted = false;
      clearTimeout(timer);
    };
  }, [text]);
  return state.text === text ? state : {};
}

interface InputProps {
  name: string;
  field: Field<unknown>;
  text: string;
  options?: Option<string>[];
  error?: string;
  onText: (text: string) => void;
}

const AUTOCOMPLETE: Texts = { username: "username", password: "current-password", oldPassword: "current-password" };

/** Chosen items stay visible whatever the search. */
function Picker({ name, field, text, error, onText, id }: InputProps & { id: string }) {
  const [search, setSearch] = useState("");
  const chosen = text ? text.split(",") : [];
  const matches = (field.items ?? []).filter(([, label]) => label.toLowerCase().includes(search.trim().toLowerCase()));
  const shown = new Set([...chosen, ...matches.slice(0, ITEMS_SHOWN).map(([value]) => value)]);
  const toggle = (value: string) =>
    onText((chosen.includes(value) ? chosen.filter((each) => each !== value) : [...chosen, value]).join(","));
  return (
    <>
      <input
        {...{ name, id, "aria-describedby": `${id}-help`, "aria-invalid": !!error }}
        type="search"
        placeholder="Search"
        autocomplete="off"
        value={search}
        onInput={(event) => setSearch(event.currentTarget.value)}
      />
      <div class="items" role="group" aria-label={field.label}>
        {field.items
          ?.filter(([value]) => shown.has(value))
          .map(([value, label]) => (
            <label key={value}>
              <input type="checkbox" checked={chosen.includes(value)} onChange={() => toggle(value)} />
              {label}
            </label>
          ))}
        {!matches.length && <span class="muted">Nothing matches.</span>}
        {matches.length > ITEMS_SHOWN && <span class="muted">Search to find the others.</span>}
      </div>
    </>
  );
}

function Control(props: InputProps & { id: string }) {
  const { name, field, text, options, error, onText, id } = props;
  const common = { name, id, "aria-describedby": `${id}-help`, "aria-invalid": !!error };
  const onInput = (event: { currentTarget: { value: string } }) => onText(event.currentTarget.value);
  const typed = { ...common, value: text, placeholder: field.placeholder, spellcheck: false, onInput };
  if (options)
    return (
      <select {...common} value={text} onChange={onInput}>
        {options.map(([value, label]) => (
          <option key={value} value={value}>
            {label}
          </option>
        ))}
      </select>
    );
  if (field.control === "checkbox")
    return (
      <input
        {...common}
        type="checkbox"
        checked={!!text}
        onChange={(event) => onText(event.currentTarget.checked ? "on" : "")}
      />
    );
  if (field.choose)
    return (
      <input
        {...common}
        type="file"
        multiple={!field.single}
        onChange={(event) => onText(field.choose?.([...(event.currentTarget.files ?? [])]) ?? "")}
      />
    );
  if (field.control === "picker") return <Picker {...props} />;
  if (field.control === "area") return <textarea {...typed} rows={4} />;
  const autocomplete = AUTOCOMPLETE[name] ?? (field.control === "password" ? "new-password" : "off");
  return <input {...typed} type={field.control} autocomplete={autocomplete} autocapitalize="off" />;
}

function Input(props: InputProps) {
  const id = useId();
  const { preview, error = props.error } = usePreview(props.field, props.text);
  return (
    <div class={`field ${props.field.control}`}>
      <label for={id}>{props.field.label}</label>
      <Control {...props} id={id} error={error} />
      <small id={`${id}-help`} aria-live="polite" class={error ? "problem" : preview ? "preview" : "muted"}>
        {error ?? (preview || (props.field.explain?.(props.text) ?? props.field.hint))}
      </small>
    </div>
  );
}

async function collect(inputs: ReturnType<typeof visible>) {
  const values: Record<string, unknown> = {};
  const changed: Record<string, unknown> = {};
  const errors: Texts = {};
  for (const { key, field, text } of inputs) {
    try {
      const value = (values[key] = (await parse(field, text)).value);
      if (field.current ? JSON.stringify(value) !== JSON.stringify(field.current.value) : text !== field.initial)
        changed[key] = value;
    } catch (error) {
      errors[key] = (error as Error).message;
    }
  }
  return { values, changed, errors };
}

function Guide(props: { of: ComponentType<GuideProps>; inputs: ReturnType<typeof visible>; fill: GuideProps["fill"] }) {
  const texts = Object.fromEntries(props.inputs.map(({ key, text }) => [key, text]));
  const key = JSON.stringify(texts);
  const [parsed, setParsed] = useState<{ key?: string; values?: GuideProps["values"] }>({});
  useEffect(() => {
    let wanted = true;
    const read = async () => {
      const { values, errors } = await collect(props.inputs);
      if (wanted && !Object.keys(errors).length) setParsed({ key, values });
    };
    const timer = setTimeout(() => void read(), PREVIEW_DELAY_MS);
    return () => {
      wanted = false;
      clearTimeout(timer);
    };
  }, [key]);
  return (
    <div class="guide">
      <props.of texts={texts} values={parsed.key === key ? parsed.values : undefined} fill={props.fill} />
    </div>
  );
}

export function Form({ prompt, close }: { prompt: Prompt; close?: () => void }) {
  const [typed, setTyped] = useState<Texts>({});
  const [state, setState] = useState<{ busy?: boolean; error?: string; errors?: Texts; done?: Outcome }>({});
  const [progress, setProgress] = useState<Progress>();
  const form = useRef<HTMLFormElement>(null);
  const cluster = useContext(ClusterContext);
  const inputs = visible(prompt.fields ?? {}, typed);
  // In a tall dialog the refusal would be out of sight.
  useEffect(() => {
    if (state.error) form.current?.querySelector("footer")?.scrollIntoView({ block: "nearest" });
  }, [state.error]);
  const send = async () => {
    const { values, changed, errors } = await collect(inputs);
    const [wrong] = Object.keys(errors);
    if (wrong) {
      form.current?.querySelector<HTMLElement>(`[name="${wrong}"]`)?.focus();
      return setState({ errors });
    }
    const unchanged = prompt.edits && !Object.keys(changed).length;
    const done = unchanged ? undefined : await prompt.submit(values, changed, setProgress);
    if (close && !done?.note && !done?.result) close();
    else setState({ done: close && done });
  };
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    if (state.busy) return;
    setState({ busy: true });
    setProgress(undefined);
    send().catch((error: Error) => setState({ error: error.message }));
  };
  const onText = (key: string) => (text: string) => {
    setTyped((texts) => ({ ...texts, [key]: text }));
    setState(({ errors, ...rest }) => ({ ...rest, errors: { ...errors, [key]: "" } }));
  };
  const fill = (texts: Texts) => Object.entries(texts).forEach(([key, text]) => onText(key)(text));
  const controls = inputs.map(({ key, ...input }) => (
    <Input key={key} name={key} {...input} error={state.errors?.[key] || undefined} onText={onText(key)} />
  ));
  if (state.done)
    return (
      <div class="stack">
        {state.done.note && (
          <p class="notice warn" role="status">
            Accepted. <Message text={state.done.note} />
          </p>
        )}
        {state.done.result}
        <footer class="actions">
          <button ref={(button) => button?.focus()} onClick={close}>
            Close
          </button>
        </footer>
      </div>
    );
  return (
    <form ref={form} onSubmit={onSubmit}>
      {prompt.danger && cluster && <p class="muted">Cluster {cluster.name}</p>}
      {prompt.operation && (
        <p>
          {prompt.bulk && "For each of them: "}
          {consequences(prompt.operation, prompt.undo)}
        </p>
      )}
      {typeof prompt.text === "string" ? (
        <p>
          <Message text={prompt.text} />
        </p>
      ) : (
        prompt.text
      )}
      {prompt.guide ? (
        <div class="guided">
          <div class="fields">{controls}</div>
          <Guide of={prompt.guide} inputs={inputs} fill={fill} />
        </div>
      ) : (
        controls
      )}
      {state.busy && progress && (
        <div class="field">
          <progress value={progress.done} max={progress.total} aria-label="Progress" />
          <small class="muted">{progress.text}</small>
        </div>
      )}
      <Alert message={state.error} />
      <footer class="actions">
        {close && (
          <button type="button" disabled={state.busy} onClick={close}>
            Cancel
          </button>
        )}
        <button
          type="submit"
          class={prompt.danger ? "danger" : "primary"}
          aria-busy={state.busy}
          aria-disabled={state.busy}
        >
          {prompt.verb}
        </button>
      </footer>
    </form>
  );
}

let open: ((prompt: Prompt) => void) | undefined;

/** A prompt is fixed when it opens, so a refresh cannot change what the operator confirms. */
export const ask = (prompt: Prompt) => open?.(prompt);

const failure = (title: string, error: Error) =>
  prompt({ title, verb: "Close", text: <Alert message={error.message} />, submit: () => Promise.resolve() });

function askWhenReady(title: string, wanted: Prompt | Promise<Prompt>) {
  if (wanted instanceof Promise) wanted.then(ask, (error: Error) => ask(failure(title, error)));
  else ask(wanted);
}

export function Dialog() {
  const [prompt, setPrompt] = useState<Prompt>();
  const dialog = useRef<HTMLDialogElement>(null);
  open = setPrompt;
  useLayoutEffect(() => dialog.current?.showModal(), [prompt]);
  // A request that was sent cannot be taken back, and its outcome must be seen.
  const holdWhileBusy = (event: Event) => {
    if (dialog.current?.querySelector("[aria-busy=true]")) event.preventDefault();
  };
  return prompt ? (
    <dialog
      ref={dialog}
      class={prompt.guide && "wide"}
      onCancel={holdWhileBusy}
      onKeyDown={(event) => event.key === "Escape" && holdWhileBusy(event)}
      onClose={() => setPrompt(undefined)}
      aria-label={prompt.title}
    >
      <h2>{prompt.title}</h2>
      <Form prompt={prompt} close={() => dialog.current?.close()} />
    </dialog>
  ) : null;
}

export interface Action {
  label: string;
  right: Right;
  /** It may first have to load something. */
  prompt: () => Prompt | Promise<Prompt>;
  primary?: boolean;
  /** Why it is not possible now. */
  blocked?: string;
}

export const action = (label: string, right: Right, prompt: Action["prompt"], more?: Partial<Action>): Action => ({
  label,
  right,
  prompt,
  ...more,
});

export type ActionList = (Action | false | undefined)[];

/** Buttons for what the role may do. `of` tells those of several objects apart for screen readers. */
export function Actions({ list, of, children }: { list: ActionList; of?: string; children?: ComponentChildren }) {
  const cluster = useContext(ClusterContext);
  const allowed = list.filter((each): each is Action => !!each && may(cluster, each.right));
  return allowed.length || children ? (
    <span class="actions">
      {children}
      {allowed.map(({ label, prompt, primary, blocked }) => (
        <button
          key={label}
          class={primary ? "primary" : undefined}
          disabled={!!(cluster.outage ?? blocked)}
          title={cluster.outage ? "Changes need an MDM leader" : blocked}
          aria-label={of && `${label}: ${of}`}
          onClick={() => askWhenReady(label, prompt())}
        >
          {label}
        </button>
      ))}
    </span>
  ) : null;
}
