// SPDX-License-Identifier: MIT
// The cluster, as the inventory of the native API describes it.
import { createContext } from "preact";
import { get } from "./api";
import type * as v1 from "./v1";

/** How stale the usage of volumes may get, for each one. A list of 10,000 takes megabytes. */
const USAGE_MS_PER_VOLUME = 2;

export type Id = string;

export interface Named {
  id: Id;
  name: string;
}

export interface Cluster extends v1.Inventory {
  volumes: v1.Volume[];
  deleted_volumes: v1.DeletedVolume[];
  mappings: v1.Mapping[];
  /** When those three were loaded in full, by `performance.now()`. */
  volumesLoadedMs: number;
  name: string;
  names: Map<Id, string>;
  io: Map<Id, v1.IoRates>;
  mappingsByVolume: Map<Id, v1.Mapping[]>;
}

export interface PageProps {
  cluster: Cluster;
  id?: Id;
  /** The parts of the route after the page. */
  path: string[];
}

export const ClusterContext = createContext<Cluster>(undefined as never);

/** As ash_name_display() in common/base/real_name.h. */
export function displayName(stored: string) {
  if (!stored.startsWith("b64.")) return stored;
  try {
    const binary = atob(stored.slice(4).replaceAll("-", "+").replaceAll("_", "/"));
    const name = new TextDecoder("utf-8", { fatal: true }).decode(Uint8Array.from(binary, (c) => c.charCodeAt(0)));
    // A name that would pass for an ordinary one, such as "db ", keeps its stored form.
    return /^\s*([A-Za-z0-9][\w.-]*|id:\d+)?\s*$|[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u.test(name) ? stored : name;
  } catch {
    return stored;
  }
}

/** Replaces the stored names in a message. */
export const displayNames = (text: string) => text.replace(/(?<![\w.-])b64\.[\w-]+(?!\.?[\w-])/g, displayName);

export function groupBy<T, Key>(items: T[], key: (item: T) => Key) {
  const groups = new Map<Key, T[]>();
  for (const item of items) {
    if (!groups.has(key(item))) groups.set(key(item), []);
    groups.get(key(item))?.push(item);
  }
  return groups;
}

/** A long list: the last one if the inventory has none, or what it has, plus what it calls unchanged. */
function updated<T extends { id: Id }>(last: T[] = [], loaded: T[] | null, unchanged: Set<Id> | null) {
  if (!loaded || !unchanged) return loaded ?? last;
  return [...last.filter(({ id }) => unchanged.has(id)), ...loaded].sort((a, b) => Number(a.id) - Number(b.id));
}

/** Gives each object of a compact list the members that it shares with the one before. */
function expand<T>(list: T[] | null) {
  for (let i = 1; list && i < list.length; i++) list[i] = { ...list[i - 1], ...list[i] } as T;
}

/** A long list of volumes is not loaded every time, but only what has changed in it. */
export async function loadCluster(last?: Cluster): Promise<Cluster> {
  const now = performance.now();
  const recent = last && now - last.volumesLoadedMs < last.volumes.length * USAGE_MS_PER_VOLUME;
  const inventory = await get<v1.Inventory>("system/inventory", {
    compact: true,
    ...(recent && { known_version: last.version, changes_after: last.cursor }),
  });
  for (const list of [inventory.volumes, inventory.deleted_volumes, inventory.mappings]) expand<object>(list);
  const unchanged = inventory.unchanged_ids && new Set(inventory.unchanged_ids);
  const { protection_domains, fault_sets, sdss, devices, pools, sdcs, snapshot_policies, tenants } = inventory;
  const volumes = updated(last?.volumes, inventory.volumes, unchanged);
  const deleted_volumes = updated(last?.deleted_volumes, inventory.deleted_volumes, unchanged);
  const mappings = updated(last?.mappings, inventory.mappings, unchanged);
  const short: Named[] = [
    protection_domains,
    fault_sets,
    sdss,
    devices,
    pools,
    sdcs,
    snapshot_policies,
    tenants,
    inventory.classes,
  ].flat();
  for (const object of [short, inventory.volumes ?? [], inventory.deleted_volumes ?? []].flat())
    object.name = displayName(object.name);
  return {
    ...inventory,
    volumes,
    deleted_volumes,
    mappings,
    cursor: last && !inventory.volumes ? last.cursor : inventory.cursor,
    volumesLoadedMs: last && (!inventory.volumes || unchanged) ? last.volumesLoadedMs : now,
    name: displayName(inventory.system.name),
    names: new Map([...short, ...volumes].map(({ id, name }) => [id, name])),
    io: new Map(inventory.io_rates.map((rates) => [rates.id, rates])),
    mappingsByVolume: groupBy(mappings, (mapping) => mapping.volume_id),
  };
}

const CONFIGURE = ["Configure", "Administrator", "SuperUser"];
const RIGHTS = {
  read: ["Monitor", "FrontendConfig", "BackendConfig", "Security", ...CONFIGURE],
  frontend: ["FrontendConfig", ...CONFIGURE],
  /** The part of `frontend` that tenants lack. */
  operatorFrontend: ["FrontendConfig", ...CONFIGURE],
  backend: ["BackendConfig", ...CONFIGURE],
  operate: ["FrontendConfig", "BackendConfig", ...CONFIGURE],
  acknowledge: ["FrontendConfig", "BackendConfig", "Security", ...CONFIGURE],
  administer: ["Administrator", "SuperUser"],
  users: ["Administrator", "Security", "SuperUser"],
  secure: ["Security", "SuperUser"],
  superuser: ["SuperUser"],
};
export type Right = keyof typeof RIGHTS;

export const hasFeature = (cluster: Cluster, name: string) => cluster.system.features.includes(name);

export const isOpen = (cluster: Cluster) => cluster.security_mode === "open";

export const isTenant = (cluster: Cluster) => !!cluster.session.tenant_id;

/** A tenant does not get the I/O of the operator's clients, which includes that of other tenants. */
export const hasRates = (cluster: Cluster, id: Id) => !isTenant(cluster) || byId(cluster.sdcs, id)?.tenant_id !== null;

/** Whether objects can have different owners, as far as the user sees. */
export const seesTenants = (cluster: Cluster) => !isTenant(cluster) && cluster.tenants.length > 0;

const TENANT_ROUTES = ["dashboard", "volumes", "snapshots", "clients", "targets"];

export const mayVisit = (cluster: Cluster, route: string) => !isTenant(cluster) || TENANT_ROUTES.includes(route);

/** Only hides controls; the MDM decides. It treats a gateway-local Administrator as an anonymous caller. */
export function may(cluster: Cluster, right: Right) {
  const { role, kind } = cluster.session;
  const anonymous = isOpen(cluster) ? "SuperUser" : "Configure";
  if (isTenant(cluster) && right !== "frontend") return false;
  return RIGHTS[right].includes(kind !== "gateway-user" || role === "Monitor" ? role : anonymous);
}

export const byId = <T extends { id: Id }>(list: T[], id?: Id | null) => list.find((item) => item.id === id);
export const nameOf = (cluster: Cluster, id: Id | null) => cluster.names.get(id ?? "") ?? "";
export const nowMs = (cluster: Cluster) => cluster.cluster_unix_ms ?? Date.now();
export const mappingsOf = (cluster: Cluster, volume: v1.Volume) => cluster.mappingsByVolume.get(volume.id) ?? [];
export const isSnapshot = ({ type }: Pick<v1.Volume, "type">) => type === "snapshot";
export const isReadOnly = (volume: v1.Volume) => volume.read_only || !!volume.secure_until_unix_s;
export const volumeState = (volume: v1.Volume) => volume.state.replace("-", " ");

/** Pool names are unique only within a protection domain. */
export const poolLabel = (cluster: Cluster, pool: v1.Pool) =>
  cluster.protection_domains.length > 1 ? `${nameOf(cluster, pool.protection_domain_id)} / ${pool.name}` : pool.name;

/** What an MDM answers the gateway while none leads. */
export const probeOf = (cluster: Cluster, mdm: Id | null) => cluster.outage?.mdms.find(({ mdm_id }) => mdm_id === mdm);

/** Without a leader, a silent MDM is all that is known of a server's failure. */
export function serverState(cluster: Cluster, server: v1.Server) {
  const silent = server.daemons.some(
    ({ kind, object_id }) => kind === "mdm" && probeOf(cluster, object_id)?.state === "down",
  );
  return silent && server.state !== "down" ? "MDM down" : server.state;
}

export const inMaintenance = ({ maintenance }: v1.Sds) => maintenance === "instant" || maintenance === "protected";

export function sdsState(cluster: Cluster, sds: v1.Sds) {
  if (inMaintenance(sds)) {
    const objects = [`sds:${sds.name}`, `fault-set:${nameOf(cluster, sds.fault_set_id)}`];
    const draining = cluster.work.some((job) => job.kind === "maintenance" && objects.includes(job.object ?? ""));
    return draining ? "draining" : "maintenance";
  }
  if (!sds.up) return sds.state === "never-seen" ? "waiting" : "down";
  return sds.maintenance === "ending" ? "resyncing" : sds.state;
}

export const isSidelined = ({ sideline }: v1.Device) => sideline === "active" || sideline === "trial";

export function deviceState(device: v1.Device) {
  if (device.eviction) return "evicted";
  if (device.base_state !== "up") return device.base_state;
  if (device.state !== "up") return device.state;
  if (isSidelined(device) && device.disk_warning !== "failing") return "sidelined";
  return device.disk_warning?.replace("-", " ") ?? "up";
}
