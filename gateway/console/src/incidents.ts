// SPDX-License-Identifier: MIT
// Groups the MDM's health reasons by their cause, and says what to do next.
import { cacheAdvice, cacheFailure, lacksCache, type CacheFailure } from "./cache-failures";
import { duration, listed, plural } from "./format";
import { byId, displayName, groupBy, nameOf, poolStatus, type Cluster, type Reason } from "./model";
import type * as pb from "./proto";
import type { Page } from "./widgets";

export type Severity = "critical" | "degraded" | "warning";

export interface Incident {
  key: string;
  title: string;
  severity: Severity;
  /** Reasons that follow from one another, such as a server and its disks, share a list. The cause is first. */
  lines: Reason[][];
  next?: string;
  /** Pools whose redundancy is affected. */
  pools: pb.Pool[];
  /** Disks to replace. */
  failed: pb.Device[];
  /** The first SSD to recover. */
  cache?: CacheFailure;
}

/** Titles and next steps by reason code. Other reasons have their advice in the message. */
const ADVICE: Record<string, [title: string, next: string]> = {
  POOL_FULL: ["A pool is full", "Writes that allocate fail. Add disks, or delete volumes and snapshots."],
  POOL_HIGH: ["A pool is filling up", "Plan to add disks."],
  POOL_NEAR_FULL: ["A pool is nearly full", "Add disks, or delete volumes and snapshots."],
  POOL_SPARE_LOW: ["Spare capacity is low", "Open the pool and raise its spare under Settings, or add disks."],
  POOL_SPARE_SPENT: ["Spare capacity is in use", "Restore or replace the lost disks."],
  POOL_TOO_FEW_PGS: ["A pool has too few PGs", "Open the pool and raise the count under PGs."],
  POOL_SINGLE_FAULT_UNIT: ["A pool has one fault unit", "Add disks on another server or fault set."],
  PG_UNPLACED: ["A pool is not ready", "It needs disks on as many servers or fault sets as it has replicas."],
  PG_LAYOUT_PENDING: ["A pool is changing its replicas", "Wait; Data movement shows the progress."],
  SITE_QUORUM_AT_RISK: ["A site failure would end the quorum", "Spread the MDMs over three sites, under Servers."],
  BLOCKS_LOST: ["Blocks are lost", "Overwrite them, or restore the volume from a backup."],
  SNAPSHOT_POLICY_FAILING: ["Scheduled snapshots fail", "Remove the cause named here; the next slot is tried anyway."],
  SDS_UNREGISTERED: [
    "A server has not connected",
    "Start `ashlar-sds` on it, and compare its address with `--listen`.",
  ],
  SDS_SLOW: ["A server is slow", "Check its CPU load and network before its disks are evicted."],
  SDS_NOT_LISTENING: ["A server cannot listen", "Configure the address on the host, or free the port."],
  DEVICE_ERRORS: ["A disk has errors", "Watch it, or replace it. It is evicted at the pool's threshold."],
  DEVICE_SLOW: ["A disk is slow", "Watch it, or replace it. It is evicted at the pool's threshold."],
  DEVICE_REMOVAL_BLOCKED: ["A disk cannot be removed", "Add disks, delete volumes, or cancel the removal."],
  PATH_DOWN: ["A network path is down", "Find the link with `ashlar path list`. Traffic returns by itself."],
  PATH_MTU_MISMATCH: ["MTUs differ on a path", "Compare the MTU of the host and its switch port."],
  MDM_UNREACHABLE: ["An MDM is down", "Another MDM failure can end the quorum. Start `ashlar-mdm` on that host."],
  MDM_JOINING: ["An MDM is joining", "Wait, start `ashlar-mdm` on that host, or remove it."],
  MDM_EVEN_COUNT: ["The number of MDMs is even", "Add or remove one, under Servers."],
  CLOCK_SKEW: ["The MDM leader's clock is wrong", "Correct it, or see `ashlar clock accept --help`."],
  SYSLOG_UNREACHABLE: ["A syslog server is unreachable", "Restore it; the backlog follows by itself."],
  CACHE_FAILED: ["An SSD cache has failed", "Restore the SSD, or remove the cache on its server's page."],
  CACHE_ERRORS: ["An SSD cache has bad blocks", "Remove the cache on its server's page, then replace the SSD."],
  CACHE_FILE_DELETED: ["A cache's file was deleted", "Remove the cache on its server's page before that server stops."],
  TARGET_NODE_DOWN: ["A target node is down", "Start `ashlar-sdt` on it, or remove it under Targets."],
  PG_GROWTH_WAITING: ["A PG split is waiting", "Remove the cause named here; it continues by itself."],
  MIGRATION_WAITING: ["A migration is waiting", "Remove the cause named here, or cancel it on the volume's page."],
  TARGET_NODE_CUT_OFF: [
    "A target node is cut off",
    "Repair its network. Until then the other nodes serve its volumes.",
  ],
  TARGET_NODE_DRAINED: ["A target node is drained", "Resume it under Targets when the work is done."],
  TARGET_UNSERVED: ["A published volume is not served", "Start a target node, or restore the servers that are down."],
  SDR_DOWN: ["No replication daemon runs", "Start `ashlar-sdr`. Until then no recovery point is sent or received."],
  PEER_UNREACHABLE: [
    "A peer is unreachable",
    "Check the link and its `ashlar-sdr`. Promote a group only in a disaster.",
  ],
  REPLICATION_RPO_VIOLATED: [
    "Replication is behind its RPO",
    "Fix the group's error, or raise the bandwidth or the RPO.",
  ],
  REPLICATION_STALLED: ["Replication is stalled", "Remove the cause named here; the transfer is retried by itself."],
  REPLICATION_CONFLICT: [
    "Both clusters are the source",
    "Open the group on the cluster whose data is to be replaced, and choose Fail back.",
  ],
  PEER_ONE_WAY: ["A peer cannot connect to this cluster", "Open the link in both directions before a failover."],
  REPLICATION_DIFFERS: [
    "A replica differed from its source",
    "The next recovery point repairs it. Then verify the group again on its source.",
  ],
  REPLICATION_VERIFY_STALLED: ["A verification is stalled", "Remove the cause named here; it continues by itself."],
  REPLICATION_POINTS_DAMAGED: ["Recovery points may be damaged", "Let the full copy complete."],
  REPLICATION_VOLUME_UNPROTECTED: [
    "A volume is no longer replicated",
    "Add it to its group again on the source, or accept that by removing it.",
  ],
  REPLICATION_NAME_TAKEN: ["A replica has another name", "Rename or delete the volume that has its name."],
  REPLICATION_LABELS_OMITTED: ["Labels are not replicated", "Remove some labels of the group's volumes."],
  REPLICATION_HOLDS_SPACE: ["Recovery points fill a pool", "Add devices, or run the command named here."],
  UNMAP_PENDING: ["An unmap is not confirmed", "Restore the servers that are down."],
};

const CAUSES = /^(SDS_(DOWN|PARTITIONED|MAINTENANCE)|DEVICE_(DOWN|FAILED|EVICTED|ROLLED_BACK))$/;
const EFFECTS = /^(PG_(UNAVAILABLE|DEGRADED|MAINTENANCE)|REBUILD_(DELAYED|BLOCKED)|MAINTENANCE_BLOCKED)$/;
const CAPACITY = /^POOL_(NEAR_FULL|SPARE_LOW|SPARE_SPENT)$/;
export const SEVERITIES: Severity[] = ["critical", "degraded", "warning"];

function severityOf(reasons: Reason[]): Severity {
  if (reasons.some((reason) => reason.severity === "HEALTH_FAILED" || reason.code === "POOL_FULL")) return "critical";
  return reasons.some((reason) => reason.severity === "HEALTH_DEGRADED") ? "degraded" : "warning";
}

/** The page of an object such as "sds:sds1". */
export function locate({ map, status }: Cluster, object: string): { to: Page; id: number; name: string } | undefined {
  const [kind = "", stored = ""] = object.split(":");
  const lists: Record<string, [Page, { id: number; name: string }[]]> = {
    sds: ["servers", map.sdss],
    device: ["disks", map.devices],
    pool: ["pools", map.pools],
    volume: ["volumes", map.volumes],
    sdc: ["clients", map.sdcs],
    mdm: ["servers", map.mdms.map(({ name }) => ({ id: 0, name }))],
    "replication-group": ["replication", status.replication?.groups ?? []],
    peer: ["replication", status.replication?.peers.map(({ name }) => ({ id: 0, name })) ?? []],
  };
  const [to, list] = lists[kind] ?? [];
  const found = list?.find((each) => each.name === displayName(stored));
  return to && found && { to, id: found.id, name: found.name };
}

const deviceOf = (cluster: Cluster, reason: Reason) => byId(cluster.map.devices, locate(cluster, reason.object)?.id);

const serverOf = (cluster: Cluster, reason: Reason) =>
  byId(cluster.map.sdss, deviceOf(cluster, reason)?.sds ?? locate(cluster, reason.object)?.id);

/** The write-back cache that this reason is about, if it keeps disks offline. */
function cacheOf(cluster: Cluster, reason: Reason) {
  const disk = reason.code === "CACHE_FAILED" ? deviceOf(cluster, reason) : undefined;
  return disk && lacksCache(disk) ? cacheFailure(cluster, disk.cache?.id) : undefined;
}

/** A cache has one reason for each disk whose share is damaged. */
function cachesOf(cluster: Cluster, reasons: Reason[]) {
  const all = reasons.flatMap((reason) => cacheOf(cluster, reason) ?? []);
  return [...new Map(all.map((failure) => [failure.cache.id, failure])).values()];
}

const isCause = (cluster: Cluster, reason: Reason) => CAUSES.test(reason.code) || !!cacheOf(cluster, reason);

/** Two domains may have pools of one name, so the pool must also have that kind of trouble. */
function poolsOf(cluster: Cluster, reason: Reason) {
  const named = cluster.map.pools.filter((pool) => pool.name === displayName(reason.object.replace("pool:", "")));
  const troubled = named.filter(({ id }) => {
    const status = poolStatus(cluster, id);
    return status && status.degraded_pgs + status.failed_pgs + status.maintenance_pgs > 0;
  });
  return troubled.length ? troubled : named;
}

function titleOf(cluster: Cluster, causes: Reason[]) {
  const names = (pattern: RegExp) =>
    causes.filter((reason) => pattern.test(reason.code)).map((reason) => locate(cluster, reason.object)?.name ?? "");
  const sentence = (subjects: string[], noun: string, one: string, many: string) =>
    subjects.length > 1 ? `${noun}s ${listed(subjects)} ${many}` : subjects.length && `${noun} ${subjects[0]} ${one}`;
  const ssds = cachesOf(cluster, causes).map(({ cache, sds }) => `${cache.path} of ${sds.name}`);
  const parts = [
    sentence(ssds, "cache SSD", "has failed", "have failed"),
    sentence(names(/SDS_DOWN/), "server", "is down", "are down"),
    sentence(names(/SDS_PARTITIONED/), "server", "is partitioned", "are partitioned"),
    sentence(names(/^DEVICE/), "disk", "is out of service", "are out of service"),
    sentence(names(/SDS_MAINTENANCE/), "server", "is in maintenance", "are in maintenance"),
  ];
  return parts.filter(Boolean).join("; ") || "Redundancy is being restored";
}

function nextStep(cluster: Cluster, causes: Reason[], effects: Reason[], pools: pb.Pool[]) {
  const has = (code: string) => [...causes, ...effects].some((reason) => reason.code.startsWith(code));
  const needed = cluster.map.devices.filter(
    ({ id, pool, state }) => state !== "DEVICE_UP" && byId(pools, pool) && cluster.map.unavailable.devices.includes(id),
  );
  const sources = needed.map((device) =>
    byId(cluster.map.sdss, device.sds)?.up
      ? `${lacksCache(device) ? "the cache SSD of " : ""}disk ${device.name}`
      : nameOf(cluster, device.sds),
  );
  if (has("PG_UNAVAILABLE"))
    return `Bring back ${listed([...new Set(sources)], 6) || "the servers that failed last"}: the only current replicas
      are there. Do not remove or replace them. Blocked I/O resumes by itself.`;
  const countdown = Math.max(0, ...pools.map((pool) => poolStatus(cluster, pool.id)?.rebuild_in_s ?? 0));
  const steps = [
    ...cachesOf(cluster, causes).map(cacheAdvice),
    has("SDS_DOWN") && "Check the server and `systemctl status ashlar-sds`. If it is lost for good, remove it.",
    has("SDS_PARTITIONED") && "Check the network between the servers.",
    has("DEVICE_DOWN") && "Check that the server still has the disk at its path.",
    has("DEVICE_FAILED") && "Replace the failed disk.",
    has("DEVICE_EVICTED") && "Replace the evicted disk, or fix its cable or controller and readmit it.",
    has("DEVICE_ROLLED_BACK") && "Put the original disk back, or see `ashlar device accept-rollback --help`.",
    has("SDS_MAINTENANCE") && "Exit maintenance when the work is done.",
    has("REBUILD_BLOCKED") && "The rebuild needs disks with free space in another fault unit.",
    countdown > 0 && !cluster.outage && `The rebuild starts in ${duration(countdown)}.`,
  ];
  return steps.filter(Boolean).join(" ") || "Wait for the rebuild.";
}

/** Failed hardware of one protection domain, with its effect on the pools. */
function hardwareIncident(cluster: Cluster, domain: number, reasons: Reason[]): Incident {
  const effects = reasons.filter((reason) => EFFECTS.test(reason.code));
  const hardware = reasons.filter((reason) => isCause(cluster, reason));
  const follows = (reason: Reason) =>
    reason.code === "DEVICE_DOWN" &&
    hardware.some((other) => other.code === "SDS_DOWN" && serverOf(cluster, other) === serverOf(cluster, reason));
  const lines = [...groupBy(hardware, (reason) => serverOf(cluster, reason)).values()].flatMap((ofServer) =>
    ofServer
      .filter((reason) => !follows(reason))
      .map((cause) => (cause.code === "SDS_DOWN" ? [cause, ...ofServer.filter(follows)] : [cause])),
  );
  const causes = lines.map(([cause]) => cause!);
  const pools = [...new Set(effects.flatMap((reason) => poolsOf(cluster, reason)))].filter(
    (pool) => pool.domain === domain,
  );
  const failed = causes
    .filter((reason) => /DEVICE_(FAILED|EVICTED)/.test(reason.code))
    .flatMap((reason) => deviceOf(cluster, reason) ?? [])
    .filter((device) => !cluster.map.unavailable.devices.includes(device.id));
  return {
    key: `domain ${domain}`,
    title: titleOf(cluster, causes),
    severity: severityOf(reasons),
    lines: [...lines, ...effects.map((reason) => [reason])],
    next: nextStep(cluster, causes, effects, pools),
    pools,
    failed,
    cache: cachesOf(cluster, causes)[0],
  };
}

function otherIncident(code: string, reasons: Reason[]): Incident {
  const words = code.replaceAll("_", " ").toLowerCase();
  const [title, next] = ADVICE[code] ?? [words.replace(/\b(mdm|sds|sdc|pg|ca|rpo)\b/g, (word) => word.toUpperCase())];
  const causes = reasons.filter((reason) => reason.code === code);
  return {
    key: code,
    title: (title || "Alert") + (causes.length > 1 ? ` (${plural(causes.length, "alert")})` : ""),
    severity: severityOf(reasons),
    lines: [...causes, ...reasons.filter((reason) => reason.code !== code)].map((reason) => [reason]),
    next,
    pools: [],
    failed: [],
  };
}

export const isAcknowledged = (incident: Incident) => incident.lines.flat().every((reason) => reason.acknowledged_by);

/** The most severe first. */
export function incidentsOf(cluster: Cluster) {
  const domainOf = (reason: Reason) => {
    if (isCause(cluster, reason)) return serverOf(cluster, reason)?.domain;
    return EFFECTS.test(reason.code) ? poolsOf(cluster, reason)[0]?.domain : undefined;
  };
  const full = cluster.reasons.filter(({ code }) => code === "POOL_FULL").map(({ object }) => object);
  const causeOf = ({ code, object }: Reason) => (CAPACITY.test(code) && full.includes(object) ? "POOL_FULL" : code);
  return [...groupBy(cluster.reasons, (reason) => domainOf(reason) ?? causeOf(reason))]
    .map(([key, reasons]) =>
      typeof key === "number" ? hardwareIncident(cluster, key, reasons) : otherIncident(key, reasons),
    )
    .sort((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
}
