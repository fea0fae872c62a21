// SPDX-License-Identifier: MIT
import type { ComponentChildren } from "preact";
import { useContext, useState } from "preact/hooks";
import { count, micros, rate } from "./format";
import { Actions, type Action, type ActionList } from "./forms";
import { ClusterContext, hasRates, may, nameOf, seesTenants, type Cluster, type Id } from "./model";
import type * as v1 from "./v1";
import { Badge, Link, Message, type Page } from "./widgets";

const PAGE_ROWS = 50;
const collator = new Intl.Collator("en", { numeric: true });

export interface Column<T> {
  title: string;
  /** For sorting; strings are also searched. */
  value: (row: T) => string | number;
  render?: (row: T) => ComponentChildren;
  class?: string;
}

export function numeric<T>(title: string, value: (row: T) => number, format: (value: number) => string): Column<T> {
  return { title, value, render: (row) => format(value(row)), class: "number" };
}

/** A figure that is not known yet is shown as a dash, and sorts first. */
export function figure<T>(
  title: string,
  value: (row: T) => number | null,
  format: (value: number) => string,
): Column<T> {
  return numeric(
    title,
    (row) => value(row) ?? -1,
    (number) => (number < 0 ? "–" : format(number)),
  );
}

export function text<T>(title: string, value: (row: T) => string, style?: string): Column<T> {
  return { title, value, class: style };
}

export function badge<T>(title: string, state: (row: T) => string): Column<T> {
  return { title, value: state, render: (row) => <Badge state={state(row)} /> };
}

export function link<T>(title: string, cluster: Cluster, to: Page, id: (row: T) => Id | null): Column<T> {
  return { title, value: (row) => nameOf(cluster, id(row)), render: (row) => <Link to={to} id={id(row)} /> };
}

/** No column unless there are tenants to tell apart. */
export const tenantColumn = (cluster: Cluster): Column<{ tenant_id: Id | null }>[] =>
  seesTenants(cluster) ? [link("Tenant", cluster, "tenants", (row) => row.tenant_id)] : [];

export function controls<T>(of: (row: T) => string, list: (row: T) => ActionList): Column<T> {
  return { title: "", value: () => 0, render: (row) => <Actions of={of(row)} list={list(row)} />, class: "controls" };
}

/** Without I/O there is no latency, and without a leader there are no figures. */
export function ioColumns(cluster: Cluster): Column<{ id: Id }>[] {
  const figure = (
    title: string,
    value: (io: v1.IoRates) => number,
    format: (value: number) => string,
    idle: string,
  ) => {
    const of = ({ id }: { id: Id }) => {
      const io = cluster.io.get(id);
      return io ? value(io) : 0;
    };
    const column = numeric(title, of, (amount) => (cluster.outage ? "–" : amount ? format(amount) : idle));
    return { ...column, render: (row: { id: Id }) => (hasRates(cluster, row.id) ? column.render?.(row) : "–") };
  };
  return [
    figure("IOPS", (io) => io.iops, count, "0"),
    figure("Bandwidth", (io) => io.read_bytes_per_s + io.write_bytes_per_s, rate, "0"),
    figure("Latency", (io) => io.mean_latency_us, micros, "–"),
    figure("p99", (io) => io.p99_latency_us, micros, "–"),
  ];
}

/** An idle object has no rates. Null if its SDSs are too old to measure disk time, or without a leader. */
export function diskTime(
  cluster: Cluster,
  title: string,
  part: "disk" | "rebuild" | "background" = "disk",
): Column<{ id: Id }> {
  const of = ({ id }: { id: Id }) => {
    const io = cluster.io.get(id);
    return io ? io[`${part}_time_percent`] : 0;
  };
  return figure(title, cluster.outage ? () => null : of, (percent) => `${percent}%`);
}

/** Where the current reads of a pool, volume or client are served; false without any. */
export function localReads(cluster: Cluster, id: Id) {
  const io = cluster.io.get(id);
  if (!io?.read_iops || cluster.outage) return false;
  const share = (part: number) => `${Math.round((100 * part) / io.read_iops)}%`;
  const site = io.site_read_iops > io.host_read_iops ? `, ${share(io.site_read_iops)} same site` : "";
  return `${share(io.host_read_iops)} same host${site}`;
}

/** The columns of one row, for `Facts`. */
export const factsOf = <T,>(columns: Column<T>[], row: T) =>
  Object.fromEntries(columns.map((column) => [column.title, (column.render ?? column.value)(row)]));

interface Order {
  column: number;
  sign: number;
}

function arrange<T>(rows: T[], columns: Column<T>[], search: string, order: Order) {
  const needle = search.trim().toLowerCase();
  const matches = (value: string | number) => typeof value === "string" && value.toLowerCase().includes(needle);
  return rows
    .filter((row) => !needle || columns.some((column) => matches(column.value(row))))
    .map((row) => ({ row, key: columns[order.column]?.value(row) ?? 0 }))
    .sort(
      (a, b) =>
        order.sign * (typeof a.key === "number" ? a.key - Number(b.key) : collator.compare(a.key, String(b.key))),
    )
    .map(({ row }) => row);
}

const Cells = <T,>({ row, columns }: { row: T; columns: Column<T>[] }) => (
  <>
    {columns.map((column) => (
      <td key={column.title} class={column.class} data-label={column.title}>
        {(column.render ?? column.value)(row)}
      </td>
    ))}
  </>
);

/** A few rows in a fixed order, inside a card. */
export const Listing = <T,>({ rows, columns }: { rows: T[]; columns: Column<T>[] }) => (
  <div class="scroll">
    <table class="listing">
      <thead>
        <tr>
          {columns.map((column) => (
            <th key={column.title} class={column.class}>
              {column.title || <span class="unseen">Actions</span>}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, index) => (
          <tr key={index}>
            <Cells row={row} columns={columns} />
          </tr>
        ))}
      </tbody>
    </table>
  </div>
);

interface Props<T> {
  noun: string;
  rows?: T[];
  columns: Column<T>[];
  rowKey: (row: T) => string | number;
  descending?: boolean;
  /** The rows keep their order until a column is chosen. */
  ordered?: boolean;
  title?: string;
  actions?: ActionList;
  /** What a list without rows is for. */
  empty?: string;
  /** Gives each row a checkbox, or `only` some. Only chosen rows that match the search are acted on. */
  bulk?: { nameOf: (row: T) => string; actions: (rows: T[]) => ActionList; only?: (row: T) => boolean };
}

/** Puts the checkbox into the first column, which is a row's heading on a phone. */
function withCheckboxes<T>([first, ...rest]: Column<T>[], box: (row: T) => ComponentChildren): Column<T>[] {
  const render = (row: T) => (
    <span class="choose">
      {box(row)}
      {(first!.render ?? first!.value)(row)}
    </span>
  );
  return [{ ...first!, render }, ...rest];
}

/** Searchable and sortable. Renders one page at a time, however many rows there are. */
export function Table<T>({ noun, rows, columns, rowKey, descending, ordered, title, actions, empty, bulk }: Props<T>) {
  const cluster = useContext(ClusterContext);
  const [keys, setKeys] = useState(new Set<string | number>());
  const [search, setSearch] = useState("");
  const [order, setOrder] = useState<Order>({ column: ordered ? -1 : 0, sign: descending ? -1 : 1 });
  const [wantedPage, setPage] = useState(0);
  const found = arrange(rows ?? [], columns, search, order);
  const pages = Math.ceil(found.length / PAGE_ROWS) || 1;
  const page = Math.min(wantedPage, pages - 1);
  const shown = found.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS);
  const isChosen = (row: T) => keys.has(rowKey(row));
  const fits = (row: T) => bulk?.only?.(row) ?? true;
  const chosen = found.filter((row) => isChosen(row) && fits(row));
  const choose = (some: T[], wanted: boolean) =>
    setKeys(new Set([...chosen.filter((row) => !some.includes(row)), ...(wanted ? some : [])].map(rowKey)));
  const checkbox = (label: string, some: T[]) => (
    <input
      type="checkbox"
      aria-label={label}
      disabled={!some.length}
      checked={some.length > 0 && some.every(isChosen)}
      onChange={(event) => choose(some, event.currentTarget.checked)}
    />
  );
  const offered = bulk?.actions(chosen).filter((each): each is Action => !!each && may(cluster, each.right)) ?? [];
  const choosable = !!bulk && offered.length > 0 && shown.some(fits);
  const cells = choosable
    ? withCheckboxes(columns, (row) => checkbox(`Select ${bulk.nameOf(row)}`, [row].filter(fits)))
    : columns;
  const none = rows?.length === 0;
  const direction = order.sign > 0 ? "ascending" : "descending";
  const sortBy = (column: number) => {
    const initial = columns[column]?.class === "number" ? -1 : 1;
    setOrder({ column, sign: column === order.column ? -order.sign : initial });
    setPage(0);
  };
  return (
    <section class="card" aria-label={title ?? noun}>
      {title && <h2>{title}</h2>}
      <header class="row">
        {none && (
          <p class="muted empty">
            No {noun}. {empty && <Message text={empty} />}
          </p>
        )}
        <input
          type="search"
          hidden={none && !search}
          aria-label={`Search ${noun}`}
          placeholder={`Search ${noun}`}
          onInput={(event) => {
            setSearch(event.currentTarget.value);
            setPage(0);
          }}
        />
        {actions && <Actions list={actions} />}
      </header>
      {choosable && (
        <div class="row bulk">
          <label class="choose muted">
            {checkbox(`Select the ${noun} on this page`, shown.filter(fits))}
            {chosen.length ? `${count(chosen.length)} selected` : "Select all"}
          </label>
          {chosen.length > 0 && <Actions list={offered} />}
        </div>
      )}
      <div class="scroll" hidden={!found.length}>
        <table>
          <thead>
            <tr>
              {columns.map((column, index) => (
                <th key={column.title} class={column.class} aria-sort={index === order.column ? direction : undefined}>
                  {column.title ? (
                    <button onClick={() => sortBy(index)}>{column.title}</button>
                  ) : (
                    <span class="unseen">Actions</span>
                  )}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map((row) => (
              <tr key={rowKey(row)}>
                <Cells row={row} columns={cells} />
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <footer class="row muted" hidden={none}>
        {rows ? `${count(found.length)} of ${count(rows.length)} ${noun}` : "Loading…"}
        {pages > 1 && (
          <span class="actions">
            <button disabled={!page} onClick={() => setPage(page - 1)}>
              Previous
            </button>
            {page + 1} / {pages}
            <button disabled={page + 1 === pages} onClick={() => setPage(page + 1)}>
              Next
            </button>
          </span>
        )}
      </footer>
    </section>
  );
}
