// SPDX-License-Identifier: MIT
import type { Cluster, Id } from "../model";
import { useAll } from "../query";
import { badge, link, Table, text, type Column } from "../table";
import { Alert } from "../widgets";

interface Path {
  id: string;
  to_sds_id: string;
  address: string;
  transport: string;
  state: string;
  active: boolean;
  encrypted: boolean;
}

/** The paths from an SDS or a client to the SDSs. */
export function Paths({ cluster, from }: { cluster: Cluster; from: Id }) {
  const { data, error } = useAll<Path>("paths", { from_id: from });
  const columns: Column<Path>[] = [
    link("To", cluster, "servers", (path) => path.to_sds_id),
    text("Address", (path) => path.address),
    text("Transport", (path) => path.transport.toUpperCase()),
    badge("State", (path) => path.state),
    text("Data", (path) => (!path.active ? "–" : path.encrypted ? "Encrypted" : "Plaintext")),
  ];
  if (error && !data) return <Alert message={error} />;
  return <Table title="Network paths" noun="paths" rows={data} columns={columns} rowKey={(path) => path.id} />;
}
