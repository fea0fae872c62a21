// SPDX-License-Identifier: MIT
import type { ComponentChildren } from "preact";
import { useMemo, useState } from "preact/hooks";
import { count, micros, rate } from "./format";
import { bandwidth, iops, latency, type Io } from "./model";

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

export const IO_COLUMNS = [
  numeric<Io>("IOPS", iops, count),
  numeric<Io>("Bandwidth", bandwidth, rate),
  numeric<Io>("Latency", latency, (value) => (value ? micros(value) : "–")),
];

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

interface Props<T> {
  noun: string;
  rows?: T[];
  columns: Column<T>[];
  rowKey: (row: T) => string | number;
  descending?: boolean;
  action?: ComponentChildren;
}

/** Searchable and sortable. Renders one page at a time, however many rows there are. */
export function Table<T>({ noun, rows, columns, rowKey, descending, action }: Props<T>) {
  const [search, setSearch] = useState("");
  const [order, setOrder] = useState<Order>({ column: 0, sign: descending ? -1 : 1 });
  const [wantedPage, setPage] = useState(0);
  const found = useMemo(() => arrange(rows ?? [], columns, search, order), [rows, search, order]);
  const pages = Math.ceil(found.length / PAGE_ROWS) || 1;
  const page = Math.min(wantedPage, pages - 1);
  const direction = order.sign > 0 ? "ascending" : "descending";
  const sortBy = (column: number) => {
    const initial = columns[column]?.class === "number" ? -1 : 1;
    setOrder({ column, sign: column === order.column ? -order.sign : initial });
    setPage(0);
  };
  return (
    <section class="card">
      <header class="row">
        <input
          type="search"
          aria-label={`Search ${noun}`}
          placeholder={`Search ${noun}`}
          onInput={(event) => {
            setSearch(event.currentTarget.value);
            setPage(0);
          }}
        />
        {action}
      </header>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              {columns.map((column, index) => (
                <th key={column.title} class={column.class} aria-sort={index === order.column ? direction : undefined}>
                  <button onClick={() => sortBy(index)}>{column.title}</button>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {found.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS).map((row) => (
              <tr key={rowKey(row)}>
                {columns.map((column) => (
                  <td key={column.title} class={column.class}>
                    {(column.render ?? column.value)(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <footer class="row muted">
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
