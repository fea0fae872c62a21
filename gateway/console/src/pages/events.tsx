// SPDX-License-Identifier: MIT
import { usePoll } from "../api";
import { capitalize, dateTime } from "../format";
import type { ClusterEvent } from "../model";
import { Table, type Column } from "../table";
import { Alert, Badge } from "../widgets";

const COLUMNS: Column<ClusterEvent>[] = [
  { title: "Time", value: (event) => event.seq, render: (event) => dateTime(event.unixMs), class: "muted" },
  { title: "Severity", value: (event) => event.severity, render: (event) => <Badge state={event.severity} /> },
  { title: "Code", value: (event) => event.code },
  { title: "Message", value: (event) => capitalize(event.message), class: "prose" },
];

export function Events() {
  const { data, error } = usePoll<ClusterEvent[]>("/ashlar/events", 3000);
  return (
    <>
      <Alert message={error?.message} />
      <Table noun="events" rows={data} columns={COLUMNS} rowKey={(event) => event.seq} descending />
    </>
  );
}
