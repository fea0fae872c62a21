// SPDX-License-Identifier: MIT
import type { Cluster } from "../model";
import { useRest } from "../query";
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

/** The paths from a server or a client to the servers. */
export function Paths({ cluster, from }: { cluster: Cluster; from: number }) {
  const { data, error } = useRest<{ items: Path[] }>(`paths?from_id=${from}&limit=1000`);
  const columns: Column<Path>[] = [
    link("To", cluster, "servers", (path) => Number(path.to_sds_id)),
    text("Address", (path) => path.address),
    text("Transport", (path) => path.transport.toUpperCase()),
    badge("State", (path) => path.state),
    text("Data", (path) => (!path.active ? "–" : path.encrypted ? "Encrypted" : "Plaintext")),
  ];
  if (error && !data) return <Alert message={error} />;
  return <Table title="Network paths" noun="paths" rows={data?.items} columns={columns} rowKey={(path) => path.id} />;
}
