// SPDX-License-Identifier: MIT
// Typed input fields. The gateway reads quantities with the CLI's parser, so both accept the same text.
import { get } from "./api";
import { count, exactBytes, exactDuration, exactRate, micros } from "./format";
import type { Id, Named } from "./model";
import type * as v1 from "./v1";

export type Texts = Record<string, string>;
export type Option<T> = [value: T, label: string];

export interface Parsed<T> {
  value: T;
  preview?: string;
}

export interface Field<T> {
  label: string;
  control: "text" | "password" | "area" | "checkbox" | "select" | "picker" | "files";
  initial: string;
  hint?: string;
  /** A hint that depends on the text. */
  explain?: (text: string) => string;
  placeholder?: string;
  /** The present setting. While the text is untouched, it is the field's value. */
  current?: { value: T };
  options?: (texts: Texts) => Option<string>[];
  /** A picker's items. Its text is the chosen values, separated by commas. */
  items?: Option<string>[];
  /** Takes the files that were chosen, and returns the text that stands for them. */
  choose?: (files: File[]) => string;
  /** Only one file can be chosen. */
  single?: boolean;
  shown?: (texts: Texts) => boolean;
  /** Gets the text trimmed, except a password's. Throws an error for the operator. */
  parse: (text: string) => Parsed<T> | Promise<Parsed<T>>;
}

interface Common<T> {
  hint?: string;
  initial?: T;
  current?: T;
}

export function fail(message: string): never {
  throw new Error(message);
}

function base<T>(label: string, { hint, initial, current }: Common<T>, show: (value: T) => string) {
  const value = current ?? initial;
  return {
    label,
    hint,
    control: "text" as const,
    initial: value === undefined ? "" : show(value),
    current: current === undefined ? undefined : { value: current },
  };
}

const parseRemotely = (kind: string, text: string, port?: number) =>
  get<v1.ParsedValue>("system/parse-value", { kind, text, port });

interface TextOptions extends Common<string> {
  /** What an empty field means. Without it, a value is required. */
  empty?: string;
}

export function text(label: string, options: TextOptions = {}, check?: (text: string) => void): Field<string> {
  return {
    ...base(label, options, String),
    placeholder: options.empty,
    parse: (value) => {
      if (value) check?.(value);
      return value || options.empty ? { value } : fail("A value is required");
    },
  };
}

export function checkName(name: string) {
  if (!/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/.test(name))
    fail("Use 1 to 63 characters of A-Z a-z 0-9 . _ -, starting with a letter or digit");
}

export const name = (label = "Name", options?: TextOptions) => text(label, options, checkName);

export const path = (label: string, options?: TextOptions) =>
  text(label, options, (value) => value.startsWith("/") || fail("Give an absolute path on the SDS's server"));

export const matches = (expected: string) => (value: string) => value === expected || fail("The name does not match");

export const confirmation = (noun: string, expected: string) =>
  text(`Type the ${noun} name to confirm`, {}, matches(expected));

export function password(label: string, minBytes = 1, empty?: string): Field<string> {
  return {
    ...base<string>(label, {}, String),
    control: "password",
    placeholder: empty,
    parse: (value) => {
      if (!(empty && !value) && new TextEncoder().encode(value).length < minBytes)
        fail(minBytes > 1 ? `Use at least ${minBytes} characters` : "A value is required");
      return { value, preview: minBytes > 1 && value !== value.trim() ? "Begins or ends with a space" : "" };
    },
  };
}

/** Items separated by commas. */
export function list<T>(label: string, item: (text: string) => T, options: Common<T[]> & { empty?: string } = {}) {
  const field: Field<T[]> = {
    ...base(label, options, (items) => items.join(", ")),
    placeholder: options.empty,
    parse: (value) => {
      if (!value && !options.empty) fail("A value is required");
      return { value: value ? value.split(",").map((each) => item(each.trim())) : [] };
    },
  };
  return field;
}

interface QuantityOptions extends Common<number> {
  min?: number;
  max?: number;
  /** What 0 means. The field may then be left empty. */
  zero?: string;
}

function quantity(kind: string, show: (value: number) => string, example: string) {
  return (label: string, options: QuantityOptions = {}): Field<number> => {
    const { min = 1, max = Infinity, zero } = options;
    return {
      ...base(label, options, (value) => (zero && !value ? "" : show(value))),
      placeholder: zero ?? example,
      parse: async (typed) => {
        if (!typed && !zero) fail("A value is required");
        const read = typed ? await parseRemotely(kind, typed) : undefined;
        const parsed = { value: read?.number ?? 0, preview: read?.preview ?? "" };
        if (zero && !parsed.value) return { value: 0, preview: typed && zero };
        if (parsed.value < min) fail(`${parsed.preview} is too small; the minimum is ${show(min)}`);
        if (parsed.value > max) fail(`${parsed.preview} is too large; the maximum is ${show(max)}`);
        return { ...parsed, preview: kind === "count" ? count(parsed.value) : parsed.preview };
      },
    };
  };
}

export const number = quantity("count", String, "");
export const size = quantity("size", exactBytes, "Such as 100 GiB or 1.5 TiB");
export const rate = quantity("rate", exactRate, "Such as 50 MiB/s or 1 Gbit/s");
export const percent = quantity("percent", (value) => `${value}%`, "Such as 25%");
export const seconds = quantity("seconds", exactDuration, "Such as 90 s, 1 h or 1 d");
export const milliseconds = quantity("ms", (value) => exactDuration(value / 1000), "Such as 500 ms or 10 s");
export const latency = quantity("latency", (us) => (us % 100 ? `${us} µs` : micros(us)), "Such as 10 ms or 500 us");
/** In seconds, but a bare number is in days. */
export const days = quantity("days", (value) => exactDuration(Math.round(value * 86400)), "Such as 14 d");
/** A period for which data is kept; "M" and a bare number are refused as ambiguous. */
export const protection = quantity("protection", exactDuration, "Such as 7 d or 3 mo");

function remote(kind: string, label: string, options: Common<string>, port?: number): Field<string> {
  return {
    ...base(label, options, String),
    current: undefined,
    parse: async (typed) => {
      const read = typed ? await parseRemotely(kind, typed, port) : fail("A value is required");
      return { value: read.text ?? "", preview: read.preview };
    },
  };
}

export const address = (label: string, port: number, hint?: string) => remote("address", label, { hint }, port);
export const guid = (label: string, hint?: string) => remote("guid", label, { hint });
export const zone = (label: string, initial: string) => remote("zone", label, { initial });

export function checkbox(label: string, options: Common<boolean> = {}): Field<boolean> {
  return {
    ...base(label, options, (on) => (on ? "on" : "")),
    control: "checkbox",
    parse: (value) => ({ value: value === "on" }),
  };
}

/** `offered` narrows the choices by the other fields. */
export function choice<T extends string | number | boolean>(
  label: string,
  choices: Option<T>[],
  options: Common<T> & { offered?: (value: T, texts: Texts) => boolean } = {},
): Field<T> {
  return {
    ...base(label, options, String),
    control: "select",
    options: (texts) =>
      choices
        .filter(([value]) => options.offered?.(value, texts) ?? true)
        .map(([value, shown]) => [String(value), shown]),
    parse: (chosen) => ({
      value: (choices.find(([value]) => String(value) === chosen) ?? fail("There is nothing to choose from yet"))[0],
    }),
  };
}

/** A choice in which a wrong default would do harm. Among several options, none is preselected. */
export function pick<T extends string | number>(...definition: Parameters<typeof choice<T>>): Field<T> {
  const field = choice<T>(...definition);
  return {
    ...field,
    options: (texts) => {
      const offered = field.options?.(texts) ?? [];
      return offered.length > 1 ? [["", "Choose…"], ...offered] : offered;
    },
    parse: (chosen) => (chosen || !definition[1].length ? field.parse(chosen) : fail("Choose one")),
  };
}

/** One or more ids, in the order in which they were chosen. */
export const several = (label: string, choices: Option<Id>[]): Field<Id[]> => ({
  label,
  control: "picker",
  initial: "",
  items: choices,
  explain: (chosen) => (chosen ? `${count(chosen.split(",").length)} chosen` : ""),
  parse: (chosen) =>
    chosen
      ? { value: chosen.split(",") }
      : fail(choices.length ? "Choose at least one" : "There is nothing to choose from"),
});

/** Files of the operator's computer. */
export function files<T>(label: string, hint: string, read: (files: File[]) => Promise<Parsed<T>>): Field<T> {
  let chosen: File[] = [];
  return {
    label,
    hint,
    control: "files",
    initial: "",
    choose: (now) => (chosen = now).map(({ name, lastModified }) => `${name} ${lastModified}`).join(),
    parse: () => read(chosen),
  };
}

export const named = (objects: Named[]) => objects.map((object): Option<Id> => [object.id, object.name]);

/** A hidden field has no value. */
export const when = <T>(shown: (texts: Texts) => boolean, field: Field<T>): Field<T | undefined> => ({
  ...field,
  shown,
});

export const onlyIf = <T>(shown: boolean, field: Field<T>) => when(() => shown, field);
