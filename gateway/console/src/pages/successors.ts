// SPDX-License-Identifier: MIT
// The part of a server's replacement that names successors for its caches, extra addresses and target node.
import * as field from "../fields";
import { byId, displayName, type Cluster, type Id } from "../model";
import type * as v1 from "../v1";

function cachesOf(cluster: Cluster, { daemons }: v1.Server) {
  const sdss = daemons.filter(({ kind }) => kind === "sds").map(({ object_id }) => object_id);
  return cluster.caches.filter(({ sds_id, mode }) => mode && sdss.includes(sds_id));
}

function addressPair(text: string) {
  const [old_ip, new_ip, ...rest] = text.split("=");
  return old_ip && new_ip && !rest.length ? { old_ip, new_ip } : field.fail("Give OLD=NEW, as in 10.0.1.3=10.0.1.4");
}

/** They follow the field `server`, which is the new one. */
export function successorFields(cluster: Cluster, old: v1.Server) {
  const fields: Record<string, field.Field<unknown>> = {};
  for (const { id, path } of cachesOf(cluster, old)) {
    fields[`cache${id}`] = field.choice(`Cache ${path}`, [
      ["none", "Add one later"],
      ["new", "An empty SSD takes its place"],
      ["moved", "It was moved with its disks"],
    ]);
    fields[`ssd${id}`] = field.when(
      (texts) => texts[`cache${id}`] !== "none",
      field.path(`Path of the SSD for ${path}`, { initial: path }),
    );
  }
  const clientsOf = (server?: v1.Server) => server?.daemons.filter(({ kind }) => kind === "client") ?? [];
  const clients = cluster.servers
    .flatMap(clientsOf)
    .map(({ object_id, name }): field.Option<Id> => [object_id ?? "", displayName(name)]);
  fields.target_node = field.onlyIf(
    old.daemons.some(({ kind }) => kind === "target-node"),
    field.choice("SDC of the new target node", [["", "Already added, or add it later"], ...clients], {
      offered: (id, texts) =>
        !id || clientsOf(byId(cluster.servers, texts.server)).some(({ object_id }) => object_id === id),
    }),
  );
  fields.addresses = field.list("Extra addresses, as OLD=NEW", addressPair, { empty: "None, or add them later" });
  return fields;
}

export function successors(cluster: Cluster, old: v1.Server, values: Record<string, unknown>) {
  const caches = (fate: string) =>
    cachesOf(cluster, old)
      .filter(({ id }) => values[`cache${id}`] === fate)
      .map(({ id }) => ({ cache_id: id, path: values[`ssd${id}`] }));
  return {
    new_caches: caches("new"),
    moved_caches: caches("moved"),
    new_addresses: values.addresses,
    new_target_node_id: values.target_node === "" ? undefined : values.target_node,
  };
}
