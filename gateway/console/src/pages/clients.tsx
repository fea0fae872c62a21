// SPDX-License-Identifier: MIT
import type { PageProps, Sdc } from "../model";
import { IO_COLUMNS, Table, type Column } from "../table";
import { Badge } from "../widgets";

const state = (sdc: Sdc) => (sdc.connected ? "connected" : "offline");

const COLUMNS: Column<Sdc>[] = [
  { title: "Name", value: (sdc) => sdc.name },
  { title: "State", value: state, render: (sdc) => <Badge state={state(sdc)} /> },
  { title: "Address", value: (sdc) => sdc.address },
  { title: "GUID", value: (sdc) => sdc.guid, class: "muted" },
  ...IO_COLUMNS,
];

export function Clients({ cluster }: PageProps) {
  return <Table noun="clients" rows={cluster.sdcs} columns={COLUMNS} rowKey={(sdc) => sdc.id} />;
}
