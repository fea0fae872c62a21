// SPDX-License-Identifier: MIT
// The cluster as /ashlar/state describes it; see gateway/console_api/state.c.
import { createContext } from "preact";
import { read } from "./api";
import type * as pb from "./proto";

export interface Named {
  id: number;
  name: string;
}

/** Per second, of reads and writes together. */
export interface Io {
  iops: number;
  bytes: number;
  latencyUs: number;
  p99Us: number;
  /** The reads among `iops`; those served on the client's host; and there or at its site. */
  reads: number;
  hostReads: number;
  siteReads: number;
}

/** See common/health/states.h. */
interface States {
  /** Of volumes, pools and replication groups, by id. Volumes that are available are left out. */
  objects: Record<number, string>;
  /** By volume. */
  publications: Record<number, string>;
  /** Disks with the only current replica of an unavailable PG. */
  neededDevices: number[];
  /** Pools that refuse writes which allocate. */
  fullPools: number[];
  /** The settings in effect, with the capacity thresholds in percent. */
  pools: { id: number; replicas: number; high: number; critical: number; overprovision: number }[];
}

interface State {
  user: { name: string; role: string; clusterUser: boolean };
  /** Set while no MDM leads; everything else is then the last that was known. */
  outage: { seconds: number | null; mdms: { id: number; state: string; why: string }[] } | null;
  forecasts: { pool: number; bytesPerSecond: number; basisSeconds: number }[];
  rates: (Io & { id: number })[];
  status: pb.QueryReply;
  hashes: Record<string, string>;
  map: pb.Map;
  alerts: pb.Alert[];
  states: States;
}

export interface Cluster extends State {
  name: string;
  names: Map<number, string>;
  io: Map<number, Io>;
  full: Set<number>;
  /** By volume. */
  mappings: Map<number, pb.Mapping[]>;
  volumeUse: Map<number, pb.VolumeUse>;
}

export interface PageProps {
  cluster: Cluster;
  id?: number;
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

function sumRates(rates: State["rates"]) {
  const io = new Map<number, Io>();
  for (const rate of rates) {
    const sum = io.get(rate.id);
    io.set(rate.id, {
      iops: rate.iops + (sum?.iops ?? 0),
      bytes: rate.bytes + (sum?.bytes ?? 0),
      latencyUs: rate.latencyUs + (sum?.latencyUs ?? 0),
      p99Us: Math.max(rate.p99Us, sum?.p99Us ?? 0),
      reads: rate.reads + (sum?.reads ?? 0),
      hostReads: rate.hostReads + (sum?.hostReads ?? 0),
      siteReads: rate.siteReads + (sum?.siteReads ?? 0),
    });
  }
  return io;
}

const NAMED = ["domains", "fault_sets", "sdss", "devices", "pools", "volumes", "sdcs", "snapshot_policies"] as const;

/** The gateway sends only the parts of the map that differ from `last`. */
export async function loadCluster(last?: Cluster): Promise<Cluster> {
  const state = await read<State>("/ashlar/state", { have: last?.hashes });
  for (const list of [...NAMED, "deleted_volumes"] as const)
    for (const object of (state.map as Partial<pb.Map>)[list] ?? []) object.name = displayName(object.name);
  const map = { ...last?.map, ...state.map };
  return {
    ...state,
    map,
    name: displayName(map.system?.name ?? ""),
    names: new Map(NAMED.flatMap((list) => map[list].map((object) => [object.id, object.name] as const))),
    io: sumRates(state.rates),
    full: new Set(state.states.fullPools),
    mappings: groupBy(map.mappings, (mapping) => mapping.volume),
    volumeUse: new Map(state.status.volumes.map((use) => [use.volume, use])),
  };
}

const CONFIGURE = ["Configure", "Administrator", "SuperUser"];
const RIGHTS = {
  read: ["Monitor", "FrontendConfig", "BackendConfig", "Security", ...CONFIGURE],
  frontend: ["FrontendConfig", ...CONFIGURE],
  backend: ["BackendConfig", ...CONFIGURE],
  operate: ["FrontendConfig", "BackendConfig", ...CONFIGURE],
  acknowledge: ["FrontendConfig", "BackendConfig", "Security", ...CONFIGURE],
  administer: ["Administrator", "SuperUser"],
  users: ["Administrator", "Security", "SuperUser"],
  secure: ["Security", "SuperUser"],
  superuser: ["SuperUser"],
};
export type Right = keyof typeof RIGHTS;

export const isOpen = (cluster: Cluster) => cluster.map.system?.security_mode === "SECURITY_OPEN";

/** Only hides controls; the MDM decides. It treats a gateway-local Administrator as an anonymous caller. */
export function may(cluster: Cluster, right: Right) {
  const { role, clusterUser } = cluster.user;
  const anonymous = isOpen(cluster) ? "SuperUser" : "Configure";
  return RIGHTS[right].includes(clusterUser || role === "Monitor" ? role : anonymous);
}

export const byId = <T extends { id: number }>(list: T[], id?: number) => list.find((item) => item.id === id);
export const nameOf = (cluster: Cluster, id: number) => cluster.names.get(id) ?? "";
export const nowMs = (cluster: Cluster) => cluster.status.clock?.unix_ms ?? Date.now();
export const poolStatus = (cluster: Cluster, id: number) => cluster.status.pools.find((each) => each.pool === id);
export const deviceStats = (cluster: Cluster, id: number) => cluster.status.devices.find((each) => each.device === id);
export const mappingsOf = (cluster: Cluster, volume: pb.Volume) => cluster.mappings.get(volume.id) ?? [];
export const isSnapshot = (volume: pb.Volume) => volume.type === "VOLUME_SNAPSHOT";
export const isReadOnly = (volume: pb.Volume) => volume.read_only || volume.secure_until_unix_s > 0;
export const volumeState = (cluster: Cluster, { id }: pb.Volume) =>
  cluster.states.objects[id]?.replace("-", " ") ?? "available";
export const settingsOf = (cluster: Cluster, pool: pb.Pool) => byId(cluster.states.pools, pool.id);

/** Undefined until a new leader has heard from every device. */
export const known = (capacity?: pb.CapacityUse | null) => (capacity && !capacity.untold ? capacity : undefined);

/** Undefined while the usage of its pool is. */
export const usageOf = (cluster: Cluster, volume: pb.Volume) =>
  known(poolStatus(cluster, volume.pool)?.capacity) && cluster.volumeUse.get(volume.id);

/** Pool names are unique only within a protection domain. */
export const poolLabel = (cluster: Cluster, pool: pb.Pool) =>
  cluster.map.domains.length > 1 ? `${nameOf(cluster, pool.domain)} / ${pool.name}` : pool.name;

export function sdsState(cluster: Cluster, sds: pb.Sds) {
  if (sds.maintenance !== "MAINTENANCE_NONE" && !sds.maintenance_ends) {
    const objects = [`sds:${sds.name}`, `fault-set:${nameOf(cluster, sds.fault_set)}`];
    const draining = cluster.status.work.some((job) => job.kind === "maintenance" && objects.includes(job.object));
    return draining ? "draining" : "maintenance";
  }
  if (!sds.up) return sds.session ? "down" : "waiting";
  if (sds.maintenance_ends) return "resyncing";
  return sds.leaving ? "removing" : "up";
}

export const isSidelined = ({ sideline }: pb.Device) =>
  sideline?.stage === "SIDELINE_ACTIVE" || sideline?.stage === "SIDELINE_TRIAL";

export function deviceState(device: pb.Device) {
  if (device.out) return "evicted";
  if (device.state === "DEVICE_UP") return device.leaving ? "removing" : isSidelined(device) ? "sidelined" : "up";
  return device.state.replace("DEVICE_", "").toLowerCase();
}
