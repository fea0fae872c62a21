// SPDX-License-Identifier: MIT
// Links from alerts and events to the pages of their objects. common/health groups the alerts.
import { displayName, type Cluster, type Id, type Named } from "./model";
import type * as v1 from "./v1";
import type { Page } from "./widgets";

interface Place {
  id: Id | null;
  name: string;
  to: Page;
}

/** The page of a kind of object, those objects, and whether each has a page of its own. */
function kindOf(cluster: Cluster, object: string) {
  const kinds: Record<string, [Page, Named[], boolean]> = {
    sds: ["servers", cluster.sdss, true],
    device: ["devices", cluster.devices, true],
    pool: ["pools", cluster.pools, true],
    volume: ["volumes", cluster.volumes, true],
    sdc: ["clients", cluster.sdcs, true],
    "fault-set": ["topology", cluster.fault_sets, false],
    server: ["servers", cluster.servers, true],
    mdm: ["topology", cluster.mdms, false],
    "replication-group": ["replication", cluster.replication_groups, true],
    peer: ["replication", cluster.peers, false],
  };
  return kinds[object.split(":")[0] ?? ""];
}

/** Undefined unless exactly one object fits. */
function place(cluster: Cluster, object: string, fits: (each: Named) => boolean): Place | undefined {
  const [to, list, own] = kindOf(cluster, object) ?? [];
  const [found, another] = list?.filter(fits) ?? [];
  return to && found && !another ? { to, id: own ? found.id : null, name: displayName(found.name) } : undefined;
}

/** A disk is called SERVER/SERIAL, and is shown on its server's page. */
export function placeOf(cluster: Cluster, { object, object_id }: v1.AlertReason) {
  const server = /^(?:disk|server):([^/]+)/.exec(object ?? "")?.[1];
  if (server) return locate(cluster, `server:${server}`) ?? locate(cluster, `sds:${server}`);
  return place(cluster, object ?? "", ({ id }) => id === object_id);
}

/** An event has only a name such as "sds:sds1", which pools of two domains can share. */
export function locate(cluster: Cluster, object: string) {
  const wanted = displayName(object.replace(/^[^:]*:/, ""));
  return place(cluster, object, ({ name }) => displayName(name) === wanted);
}

/** A cause with its parts, such as an SDS and its devices, shares a line. */
export function linesOf(alert: v1.Alert) {
  const lines: v1.AlertReason[][] = [];
  for (const reason of alert.reasons) {
    if (reason.role !== "part") lines.push([]);
    lines.at(-1)?.push(reason);
  }
  return lines;
}
