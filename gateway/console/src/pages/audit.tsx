// SPDX-License-Identifier: MIT
import { useMemo } from "preact/hooks";
import { usePoll } from "../api";
import { dateTime } from "../format";
import type { AuditRecord } from "../model";
import { Table, type Column } from "../table";
import { Alert, Badge } from "../widgets";

const result = (record: AuditRecord) => (record.denied ? "denied" : "done");

const COLUMNS: Column<AuditRecord & { index: number }>[] = [
  { title: "Time", value: (record) => record.index, render: (record) => dateTime(record.unixMs), class: "muted" },
  { title: "Actor", value: (record) => record.actor },
  { title: "Source", value: (record) => record.source + (record.via && ` via ${record.via}`) },
  { title: "Action", value: (record) => record.action },
  { title: "Result", value: result, render: (record) => <Badge state={result(record)} /> },
  { title: "Detail", value: (record) => record.detail, class: "prose" },
];

export function Audit() {
  const { data, error } = usePoll<AuditRecord[]>("/ashlar/audit", 5000);
  const rows = useMemo(() => data?.map((record, index) => ({ ...record, index })), [data]);
  return (
    <>
      <Alert message={error?.message} />
      <Table noun="records" rows={rows} columns={COLUMNS} rowKey={(record) => record.index} descending />
    </>
  );
}
