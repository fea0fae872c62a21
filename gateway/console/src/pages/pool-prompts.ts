// SPDX-License-Identifier: MIT
import { creation, editor, type Resource, type Styles } from "../attributes";
import * as field from "../fields";
import type { Cluster } from "../model";
import type * as pb from "../proto";

const DAY_S = 86400;

export const POLICIES: field.Option<pb.PolicyKind>[] = [
  ["POLICY_UNLIMITED", "Unlimited"],
  ["POLICY_LIMIT_CONCURRENT", "Limit concurrent I/O"],
  ["POLICY_FAVOR_APP", "Favor application I/O"],
  ["POLICY_DYNAMIC_BW", "Dynamic throttling"],
  ["POLICY_LATENCY_TARGET", "Latency target"],
];

const styles: Styles = {
  rebuild_grace_ms: { input: field.seconds, per: 1000, min: 1000 },
  undelete_retention_seconds: { input: field.protection, none: "Not kept" },
  scrub_interval_seconds: { input: field.days, per: DAY_S },
  sites: { none: "Not stretched" },
  media: { choices: { auto: "As detected", ssd: "SSD", hdd: "Hard disk" } },
  max_errors_per_hour: { none: "Never" },
  slow_times: { none: "Never" },
  policy: {
    choices: {
      "limit-concurrent": "Limit concurrent I/O",
      "favor-app": "Favor application I/O",
      dynamic: "Dynamic throttling",
    },
  },
  bandwidth_bytes: { none: "No limit" },
  app_iops: { none: "Any" },
  app_bandwidth_bytes: { none: "Any" },
};

const POOL: Resource = { noun: "Pool", plural: "pools", styles };

/** The attributes of each dialog. All others are in the general settings. */
const DIALOGS = {
  thresholds: ["alert_high_percent", "alert_critical_percent"],
  layout: ["replicas", "sites", "preferred_site"],
  growth: ["pgs", "auto_pgs"],
  media: ["media", "require_encryption", "ram_cache"],
  eviction: ["max_errors_per_hour", "slow_times", "slow_seconds"],
  scrub: ["scrub_interval_seconds", "scrub_bandwidth_bytes", "scrub_paused"],
  rebuild: ["rebuild"],
  rebalance: ["rebalance"],
  rename: ["name"],
  ignored: ["zero_padding"],
};

const edit = (pool: pb.Pool, names: string[], dialog: Parameters<typeof editor>[3]) =>
  editor(POOL, pool.id, (name) => names.includes(name), dialog);

export function create(cluster: Cluster) {
  const domains = cluster.map.domains.map(({ id, name }): field.Option<string> => [String(id), name]);
  return creation(POOL, ["name", "protection_domain_id", "replicas", "spare_percent", "pgs"], {
    title: "Create a storage pool",
    styles: { protection_domain_id: { field: field.choice("Protection domain", domains) } },
  });
}

export const settings = (pool: pb.Pool) =>
  editor(POOL, pool.id, (name) => !Object.values(DIALOGS).flat().includes(name), { title: `Settings of ${pool.name}` });

export const thresholds = (pool: pb.Pool) =>
  edit(pool, DIALOGS.thresholds, { title: `Capacity alerts of ${pool.name}` });

export const layout = (pool: pb.Pool) =>
  edit(pool, DIALOGS.layout, {
    title: `Replicas of ${pool.name}`,
    text: "Changes are online. New replicas are built at the pace of the rebalance policy.",
  });

export const growth = (pool: pb.Pool) =>
  edit(pool, DIALOGS.growth, {
    title: `Placement groups of ${pool.name}`,
    text: "The count can only grow. That is done online, and a rebalance follows.",
    styles: { pgs: { min: pool.pg_count } },
    current: { pgs: pool.pg_goal || pool.pg_count },
  });

export const media = (pool: pb.Pool) => edit(pool, DIALOGS.media, { title: `Media of ${pool.name}` });

export const eviction = (pool: pb.Pool) =>
  edit(pool, DIALOGS.eviction, { title: `Eviction of failing disks in ${pool.name}` });

export const scrub = (pool: pb.Pool) => edit(pool, DIALOGS.scrub, { title: `Scrubbing of ${pool.name}` });

export const policy = (pool: pb.Pool, work: "rebuild" | "rebalance") =>
  edit(pool, DIALOGS[work], { title: `${work === "rebuild" ? "Rebuild" : "Rebalance"} policy of ${pool.name}` });
