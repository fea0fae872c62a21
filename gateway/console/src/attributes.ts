// SPDX-License-Identifier: MIT
// Forms that are built from the native API's OpenAPI document, and submit to that API.
import { get, patch, post } from "./api";
import { learnOperations, type Paths } from "./destructive";
import * as field from "./fields";
import { capitalize, count, exactBytes } from "./format";
import { action, prompt, type Outcome, type Prompt } from "./forms";
import { isTenant, seesTenants, type Cluster, type Id, type Named, type Right } from "./model";

const FEW_CHOICES = 4;

export type Values = Record<string, unknown>;
type Fields = Record<string, field.Field<unknown>>;

export interface Schema {
  type: string | string[];
  description?: string;
  enum?: (string | null)[];
  minimum?: number;
  maximum?: number;
  multipleOf?: number;
  pattern?: string;
  format?: string;
  items?: Schema;
  properties?: Record<string, Schema>;
  required?: string[];
  "x-label"?: string;
  "x-unit"?: string;
  "x-default"?: unknown;
  "x-refers-to"?: string;
  "x-only-with"?: string[];
  "x-power-of-two"?: boolean;
}

/** What a dialog does differently from the document. */
export interface Style {
  label?: string;
  hint?: string;
  /** What 0, null or an empty list means. */
  none?: string;
  /** Reads numbers in a unit that is `per` times the attribute's. */
  input?: typeof field.number;
  per?: number;
  min?: number;
  /** The labels of choices, or of "false" and "true" to choose between those. */
  choices?: Record<string, string>;
  /** What the console proposes for a new object. Unlike a default, it is sent. */
  initial?: unknown;
  /** Adds to the field that the document describes. */
  wrap?: (input: field.Field<unknown>) => field.Field<unknown>;
  /** Replaces the whole field. An empty id stands for none. */
  field?: field.Field<unknown>;
  /** Replaces it by several fields. */
  parts?: { fields: Fields; value: (values: Values) => unknown };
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

let viewer: Cluster | undefined;

/** Forms offer this cluster's tenants, and show a tenant only the attributes that it may set. */
export function fitFormsTo(cluster: Cluster) {
  viewer = cluster;
}

export async function loadSchemas() {
  if (schemas) return schemas;
  const document = await get<{ components: { schemas: Record<string, Schema> }; paths: Paths }>("openapi.json");
  learnOperations(document.paths);
  schemas = document.components.schemas;
  return schemas;
}

const loadSchema = async (name: string) =>
  (await loadSchemas())[name] ?? field.fail(`The gateway does not describe ${name}`);

const is = (schema: Schema, type: string) => [schema.type].flat().includes(type);
const words = (name: string) => capitalize(name.replace(/_(ids?|bytes|seconds|percent|ms)$/, "").replace(/[-_]/g, " "));

/** `initial` is the default, and `current` the present setting. */
interface Start<T> {
  hint?: string;
  initial?: T;
  current?: T;
}

export function convert<T>(input: field.Field<T>, to: (value: T) => unknown): field.Field<unknown> {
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
  return convert(typed, (value) => {
    // A rate such as 1 Gbit/s is rounded down, but a size is meant exactly.
    if (schema["x-unit"] === "bytes" && value % step) field.fail(`Give a multiple of ${exactBytes(step)}`);
    return Math.floor(Math.round(value * per) / step) * step || (nullable ? null : 0);
  });
}

/** Of the strings that can be typed, only names have a pattern. */
const checker = (schema?: Schema) => (schema?.pattern ? field.checkName : undefined);

function textField(label: string, schema: Schema, start: Start<string>, style: Style) {
  const nullable = is(schema, "null");
  const empty = style.none ?? (nullable ? "None" : undefined);
  const choices = schema.enum?.filter((value) => value !== null);
  if (schema.format === "uuid") return field.guid(label, start.hint);
  if (!choices)
    return convert(field.text(label, { ...start, empty }, checker(schema)), (text) => text || (nullable ? null : ""));
  return field.choice(
    label,
    choices.map((value): field.Option<string> => [value, style.choices?.[value] ?? words(value)]),
    start,
  );
}

function booleanField(label: string, start: Start<boolean>, { choices }: Style) {
  if (!choices) return field.checkbox(label, start);
  return field.choice(
    label,
    Object.entries(choices).map(([value, shown]): field.Option<boolean> => [value === "true", shown]),
    start,
  );
}

function readItem(schema: Schema | undefined, text: string) {
  if (!schema || !is(schema, "integer")) return (checker(schema)?.(text), text);
  const { minimum = 0, maximum = Infinity } = schema;
  return /^\d+$/.test(text) && Number(text) >= minimum && Number(text) <= maximum
    ? Number(text)
    : field.fail(`Give whole numbers from ${count(minimum)} to ${count(maximum)}, separated by commas`);
}

function describedField(name: string, schema: Schema, current: unknown, style: Style): field.Field<unknown> {
  const label = style.label ?? schema["x-label"] ?? words(name);
  const start = <T>(none: T): Start<T> => ({
    // Further sentences concern the API alone.
    hint: style.hint ?? (schema.description && `${schema.description.split(". ")[0]}.`),
    initial: (style.initial ?? schema["x-default"]) as T | undefined,
    current: current === null ? none : (current as T | undefined),
  });
  if (is(schema, "boolean")) return booleanField(label, start(false), style);
  if (is(schema, "integer")) return numberField(label, schema, start(0), style);
  if (!is(schema, "array")) return textField(label, schema, start(""), style);
  return field.list(`${label}, separated by commas`, (item) => readItem(schema.items, item), {
    ...start<(string | number)[]>([]),
    empty: style.none,
  });
}

const idOf = (id: unknown) => (id === "" ? null : id);

/** `current` is undefined if there is no present setting. */
function fieldOf(name: string, schema: Schema, current: unknown, style: Style = {}): field.Field<unknown> {
  if (style.field) return (schema.items ?? schema)["x-refers-to"] ? convert(style.field, idOf) : style.field;
  const input = describedField(name, schema, current, style);
  return style.wrap?.(input) ?? input;
}

/** The fields of an object's members, some of which apply only with certain values of its first choice. */
function memberFields(schema: Schema, current: Values | undefined, styles: Styles, prefix: string) {
  const members = Object.entries(schema.properties ?? {});
  const selector = members.find(([, member]) => member.enum)?.[0] ?? "";
  return members.map(([name, member]) => {
    const applies = (choice: unknown) => member["x-only-with"]?.includes(choice as string) ?? true;
    const input = fieldOf(name, member, applies(current?.[selector]) ? current?.[name] : undefined, styles[name]);
    const shown = field.when((texts) => applies(texts[prefix + selector]) && (input.shown?.(texts) ?? true), input);
    return [prefix + name, shown] as const;
  });
}

/** What an empty field means, if it may be empty. */
function noneOf(schema: Schema, required: boolean, creates: boolean) {
  if (is(schema, "array")) return required ? undefined : "None";
  return creates && !required && !is(schema, "null") && schema["x-default"] === undefined ? "Automatic" : undefined;
}

/** The fields of one attribute, and a function that turns their values into its own. */
function inputOf(name: string, schema: Schema, object: Values | undefined, styles: Styles, prefix: string) {
  const attribute = schema.properties?.[name] ?? field.fail(`The gateway does not know the attribute ${name}`);
  const required = !!schema.required?.includes(name);
  const style = { none: noneOf(attribute, required, !object), ...styles[name] };
  const always = required || (!object && style.initial !== undefined);
  if (style.parts) return { name, always, ...style.parts };
  if (!attribute.properties) {
    const fields = { [name]: fieldOf(name, attribute, object?.[name], style) };
    return { name, always, fields, value: (values: Values) => values[name] };
  }
  const fields = Object.fromEntries(memberFields(attribute, object?.[name] as Values | undefined, styles, prefix));
  const value = (values: Values) =>
    Object.fromEntries(Object.keys(fields).map((key) => [key.slice(prefix.length), values[key]]));
  return { name, always, fields, value };
}

export interface Resource {
  /** As in the names of its schemas, such as "FaultSet". */
  noun: string;
  /** As in its path, such as "fault-sets". */
  plural: string;
  styles?: Styles;
  /** The attributes that a creation form leaves to the dialogs of the new object. */
  later?: string[];
  /** Matches the attributes that tenants may not set. */
  operatorOnly?: RegExp;
  /** The attributes of each of its dialogs. All others are in its general settings. */
  dialogs: Record<string, string[]>;
}

interface Dialog extends Pick<Prompt, "title" | "text" | "danger" | "guide"> {
  verb?: string;
  styles?: Styles;
  /** Fields that are no attributes. They come last. */
  more?: Fields;
  /** Replaces the request. `body` has the attributes to send; the others have all fields, as for a prompt. */
  send?: (body: Values, values: Values, changed: Values) => Promise<Outcome>;
}

function isOffered({ operatorOnly }: Resource, name: string) {
  if (name === "tenant_id") return !!viewer && seesTenants(viewer);
  if (name.endsWith("class_id")) return !!viewer?.classes.length;
  return !(viewer && isTenant(viewer) && operatorOnly?.test(name));
}

const tenantChoice = (schema: Schema): Style => ({
  field: field.choice("Tenant", [["", "None"], ...field.named(viewer?.tenants ?? [])], {
    hint:
      schema.properties?.role &&
      "With a tenant, the role is Monitor or FrontendConfig. Without one, it covers all tenants.",
  }),
});

const classChoice = (label: string, current: unknown, none = "None"): Style => ({
  field: field.choice<Id>(label, [["", none], ...field.named(viewer?.classes ?? [])], {
    current: current === null ? "" : (current as Id | undefined),
  }),
});

function formOf(
  resource: Resource,
  schema: Schema,
  names: string[],
  object: Values | undefined,
  dialog: Dialog & Required<Pick<Dialog, "verb" | "send">>,
) {
  const styles: Styles = {
    tenant_id: tenantChoice(schema),
    class_id: classChoice("Class", object?.class_id, object ? "None" : "The pool's default"),
    default_class_id: classChoice("Default class", object?.default_class_id),
    ...resource.styles,
  };
  for (const [name, style] of Object.entries(dialog.styles ?? {})) styles[name] = { ...styles[name], ...style };
  const inputs = names
    .filter((name) => isOffered(resource, name))
    .map((name) => inputOf(name, schema, object, styles, names.length > 1 ? `${name}.` : ""));
  return prompt({
    ...dialog,
    edits: !!object,
    fields: { ...Object.fromEntries(inputs.flatMap(({ fields }) => Object.entries(fields))), ...dialog.more },
    submit: (values, changed) => {
      const given = inputs.filter(({ fields, always }) => always || Object.keys(fields).some((key) => key in changed));
      return dialog.send(Object.fromEntries(given.map(({ name, value }) => [name, value(values)])), values, changed);
    },
  });
}

/** `id` is undefined for a singleton. */
export const pathOf = ({ plural }: Resource, id?: Id) => (id === undefined ? plural : `${plural}/${id}`);

export const create = <T = object>({ plural }: Resource, body: Values) => post<T & { id: Id }>(plural, body);
export const update = (resource: Resource, id: Id | undefined, body: Values) => patch(pathOf(resource, id), body);
export const act = (resource: Resource, id: Id, name: string, body?: Values) =>
  post(`${pathOf(resource, id)}/actions/${name}`, body);

/** Sends only what differs from the defaults, so that the MDM chooses those. The page supplies `fixed`. */
export async function creation(
  resource: Resource,
  { fixed = {}, send = (body) => create(resource, body), ...dialog }: Dialog & { fixed?: Values },
): Promise<Prompt> {
  const schema = await loadSchema(`${resource.noun}CreateRequest`);
  const optional = (name: string) => Number(!schema.required?.includes(name));
  const names = Object.keys(schema.properties ?? {})
    .filter((name) => !(name in fixed) && !resource.later?.includes(name))
    .sort((a, b) => optional(a) - optional(b));
  return formOf(resource, schema, names, undefined, {
    verb: "Create",
    ...dialog,
    send: (body, ...fields) => send({ ...fixed, ...body }, ...fields),
  });
}

/** Edits the attributes that `names` lists, or all. `current` replaces values that the API reports. */
export async function editor(
  resource: Resource,
  id: Id | undefined,
  names: string[] | undefined,
  { current, ...dialog }: Dialog & { current?: Values | ((reported: Values) => Values) },
): Promise<Prompt> {
  const [schema, object] = await Promise.all([
    loadSchema(`${resource.noun}UpdateRequest`),
    get<Values>(pathOf(resource, id)),
  ]);
  return formOf(
    resource,
    schema,
    names ?? Object.keys(schema.properties ?? {}),
    { ...object, ...(typeof current === "function" ? current(object) : current) },
    { verb: "Save", send: (body) => update(resource, id, body), ...dialog },
  );
}

function otherAttributes({ noun, dialogs }: Resource, loaded = schemas) {
  const claimed = Object.values(dialogs).flat();
  return Object.keys(loaded?.[`${noun}UpdateRequest`]?.properties ?? {}).filter((name) => !claimed.includes(name));
}

/** Edits the attributes that none of the resource's other dialogs has. */
export const settings = async (resource: Resource, id: Id, dialog: Parameters<typeof editor>[3]) =>
  editor(resource, id, otherAttributes(resource, await loadSchemas()), dialog);

/** Offers those settings if there are any, so that a new attribute needs no code in the console. */
export const settingsAction = (resource: Resource, right: Right, { id, name }: Named) =>
  otherAttributes(resource).length > 0 &&
  action("Settings", right, () => settings(resource, id, { title: `Settings of ${name}` }));
