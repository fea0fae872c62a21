// SPDX-License-Identifier: MIT
// Forms that are built from the native API's OpenAPI document, and submit to that API.
import { rest, restChange } from "./api";
import * as field from "./fields";
import { capitalize, count } from "./format";
import { prompt, type Prompt } from "./forms";

const FEW_CHOICES = 4;

export type Values = Record<string, unknown>;

export interface Schema {
  type: string | string[];
  description?: string;
  enum?: (string | null)[];
  minimum?: number;
  maximum?: number;
  multipleOf?: number;
  pattern?: string;
  items?: Schema;
  properties?: Record<string, Schema>;
  required?: string[];
  "x-label"?: string;
  "x-unit"?: string;
  "x-default"?: unknown;
  "x-only-with"?: string[];
  "x-power-of-two"?: boolean;
}

/** What a dialog does differently from the document. */
export interface Style {
  label?: string;
  /** What 0, null or an empty list means. */
  none?: string;
  /** Reads numbers in a unit that is `per` times the attribute's. */
  input?: typeof field.number;
  per?: number;
  min?: number;
  choices?: Record<string, string>;
  /** Replaces the whole field. */
  field?: field.Field<unknown>;
}

export type Styles = Record<string, Style | undefined>;

const INPUTS: Record<string, typeof field.number | undefined> = {
  bytes: field.size,
  "bytes per second": field.rate,
  percent: field.percent,
  seconds: field.seconds,
  milliseconds: field.milliseconds,
  microseconds: field.latency,
};

let schemas: Record<string, Schema> | undefined;

export async function loadSchema(name: string) {
  schemas ??= (await rest<{ components: { schemas: Record<string, Schema> } }>("openapi.json")).components.schemas;
  return schemas[name] ?? field.fail(`The gateway does not describe ${name}`);
}

const is = (schema: Schema, type: string) => [schema.type].flat().includes(type);
const words = (name: string) => capitalize(name.replace(/[-_]/g, " "));

/** `initial` is the default, and `current` the present setting. */
interface Start<T> {
  hint?: string;
  initial?: T;
  current?: T;
}

function convert<T>(input: field.Field<T>, to: (value: T) => unknown): field.Field<unknown> {
  return {
    ...input,
    current: input.current && { value: to(input.current.value) },
    parse: async (text) => {
      const parsed = await input.parse(text);
      return { ...parsed, value: to(parsed.value) };
    },
  };
}

function fewNumbers(schema: Schema, min: number, max: number) {
  if (schema["x-power-of-two"])
    return Array.from({ length: 53 }, (_, bit) => 2 ** bit).filter((value) => value >= min && value <= max);
  return max - min < FEW_CHOICES && !schema["x-unit"] && Array.from({ length: max - min + 1 }, (_, at) => min + at);
}

function numberField(label: string, schema: Schema, start: Start<number>, style: Style) {
  const { per = 1, min = schema.minimum ?? 0, input = INPUTS[schema["x-unit"] ?? ""] ?? field.number } = style;
  const { maximum: max = Infinity, multipleOf: step = 1 } = schema;
  const nullable = is(schema, "null");
  const few = !nullable && fewNumbers(schema, min, max);
  if (few)
    return field.choice(
      label,
      few.map((value): field.Option<number> => [value, count(value)]),
      start,
    );
  const typed = input(label, {
    hint: start.hint,
    initial: start.initial && start.initial / per,
    current: start.current && start.current / per,
    min: min / per,
    max: max / per,
    zero: style.none ?? (nullable ? "None" : undefined),
  });
  return convert(typed, (value) => Math.floor(Math.round(value * per) / step) * step || (nullable ? null : 0));
}

/** Of the strings that can be typed, only names have a pattern. */
const checker = (schema?: Schema) => (schema?.pattern ? field.checkName : undefined);

function textField(label: string, schema: Schema, start: Start<string>, style: Style) {
  const nullable = is(schema, "null");
  const empty = style.none ?? (nullable ? "None" : undefined);
  const choices = schema.enum?.filter((value) => value !== null);
  if (!choices)
    return convert(field.text(label, { ...start, empty }, checker(schema)), (text) => text || (nullable ? null : ""));
  return field.choice(
    label,
    choices.map((value): field.Option<string> => [value, style.choices?.[value] ?? words(value)]),
    start,
  );
}

/** `current` is undefined if there is no present setting. */
function fieldOf(name: string, schema: Schema, current: unknown, style: Style = {}): field.Field<unknown> {
  const label = style.label ?? schema["x-label"] ?? words(name);
  const start = <T>(none: T): Start<T> => ({
    hint: schema.description && `${schema.description}.`,
    initial: schema["x-default"] as T | undefined,
    current: current === null ? none : (current as T | undefined),
  });
  if (style.field) return style.field;
  if (is(schema, "boolean")) return field.checkbox(label, start(false));
  if (is(schema, "integer")) return numberField(label, schema, start(0), style);
  if (!is(schema, "array")) return textField(label, schema, start(""), style);
  return field.list(`${label}, separated by commas`, (item) => (checker(schema.items)?.(item), item), {
    ...start<string[]>([]),
    empty: style.none ?? "None",
  });
}

/** The fields of an object's members, some of which apply only with certain values of its first choice. */
function memberFields(schema: Schema, current: Values | undefined, styles: Styles, prefix: string) {
  const members = Object.entries(schema.properties ?? {});
  const selector = members.find(([, member]) => member.enum)?.[0] ?? "";
  return members.map(([name, member]) => {
    const applies = (choice: unknown) => member["x-only-with"]?.includes(choice as string) ?? true;
    const input = fieldOf(name, member, applies(current?.[selector]) ? current?.[name] : undefined, styles[name]);
    return [prefix + name, field.when((texts) => applies(texts[prefix + selector]), input)] as const;
  });
}

/** The fields of some attributes, and a function that turns their values into a request body. */
function formOf(schema: Schema, names: string[], object: Values | undefined, styles: Styles) {
  const attributes = names.map((name) => {
    const attribute = schema.properties?.[name] ?? field.fail(`The gateway does not know the attribute ${name}`);
    const prefix = names.length > 1 ? `${name}.` : "";
    const fields = attribute.properties
      ? memberFields(attribute, object?.[name] as Values | undefined, styles, prefix)
      : [[name, fieldOf(name, attribute, object?.[name], styles[name])] as const];
    return { name, fields, prefix, whole: !!attribute.properties, required: !!schema.required?.includes(name) };
  });
  const body = (values: Values, changed: Values) =>
    Object.fromEntries(
      attributes
        .filter(({ fields, required }) => required || fields.some(([key]) => key in changed))
        .map(({ name, fields, prefix, whole }) => [
          name,
          whole ? Object.fromEntries(fields.map(([key]) => [key.slice(prefix.length), values[key]])) : values[name],
        ]),
    );
  return { fields: Object.fromEntries(attributes.flatMap(({ fields }) => fields)), body };
}

/** `noun` is like "Pool", and `plural` like "pools". */
export interface Resource {
  noun: string;
  plural: string;
  styles: Styles;
}

interface Dialog {
  title: string;
  text?: string;
  styles?: Styles;
}

/** Sends only what differs from the defaults, so that the MDM chooses those. Then opens the new object's page. */
export async function creation({ noun, plural, styles }: Resource, names: string[], dialog: Dialog): Promise<Prompt> {
  const schema = await loadSchema(`${noun}CreateRequest`);
  const { fields, body } = formOf(schema, names, undefined, { ...styles, ...dialog.styles });
  return prompt({
    ...dialog,
    verb: "Create",
    fields,
    submit: async (values, changed) => {
      const { id, note } = await restChange("POST", plural, body(values, changed));
      location.hash = `${plural}/${id}`;
      return { note };
    },
  });
}

/** Edits the attributes that `select` accepts. `current` replaces values that the API reports. */
export async function editor(
  { noun, plural, styles }: Resource,
  id: number,
  select: (name: string) => boolean,
  dialog: Dialog & { current?: Values },
): Promise<Prompt> {
  const [schema, object] = await Promise.all([loadSchema(`${noun}UpdateRequest`), rest<Values>(`${plural}/${id}`)]);
  const names = Object.keys(schema.properties ?? {}).filter(select);
  const { fields, body } = formOf(schema, names, { ...object, ...dialog.current }, { ...styles, ...dialog.styles });
  return prompt({
    ...dialog,
    verb: "Save",
    edits: true,
    fields,
    submit: (values, changed) => restChange("PATCH", `${plural}/${id}`, body(values, changed)),
  });
}
