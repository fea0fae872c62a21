// SPDX-License-Identifier: MIT
import { command, toggle, type Draft } from "../api";
import * as field from "../fields";
import { count } from "../format";
import { prompt } from "../forms";
import { replicasOf, thresholdsOf, type Cluster } from "../model";
import type * as pb from "../proto";
import { domainChoice, MEDIA } from "./common-prompts";

const DAY_S = 86400;
const MIB = 2 ** 20;
const RATE_MAX = 3 * 2 ** 40;
const PG_COUNTS = Array.from({ length: 13 }, (_, index): field.Option<number> => [16 << index, count(16 << index)]);
const REPLICAS: field.Option<number>[] = [
  [2, "2"],
  [3, "3"],
];

export const POLICIES: field.Option<pb.PolicyKind>[] = [
  ["POLICY_UNLIMITED", "Unlimited"],
  ["POLICY_LIMIT_CONCURRENT", "Limit concurrent I/O"],
  ["POLICY_FAVOR_APP", "Favor application I/O"],
  ["POLICY_DYNAMIC_BW", "Dynamic throttling"],
  ["POLICY_LATENCY_TARGET", "Latency target"],
];

/** What the MDM assumes for a pool that has stored none. */
export const budgetOf = (pool: pb.Pool) => pool.budget ?? { errors_per_hour: 50, slow_times: 10, slow_s: 60 };
export const scrubOf = (pool: pb.Pool) => pool.scrub ?? { period_s: 14 * DAY_S, bw_kib_per_s: 20480, paused: false };
export const overprovisionOf = (pool: pb.Pool) => pool.overprovision || 10;

const set = (pool: pb.Pool, values: Draft<pb.CmdPoolSet>) => command({ pool_set: { pool: pool.id, ...values } });
const given = (value: unknown) => value !== undefined;
const kib = (bytes?: number) => (bytes === undefined ? undefined : Math.floor(bytes / 1024));

export const create = (cluster: Cluster) =>
  prompt({
    title: "Create a storage pool",
    verb: "Create",
    fields: {
      name: field.name(),
      domain: domainChoice(cluster),
      replicas: field.choice("Replicas", REPLICAS),
      spare_pct: field.percent("Spare", { initial: 10, min: 0, max: 90, hint: "Capacity kept free for rebuilds." }),
      pg_count: field.choice("Placement groups", [[0, "Default"], ...PG_COUNTS]),
    },
    submit: async ({ replicas, ...values }) => {
      const { id, note } = await command({ pool_add: { ...values, layout: replicas === 2 ? null : { replicas } } });
      location.hash = `pools/${id}`;
      return { note };
    },
  });

export const settings = (pool: pb.Pool) =>
  prompt({
    title: `Settings of ${pool.name}`,
    verb: "Save",
    edits: true,
    fields: {
      spare_pct: field.percent("Spare", { current: pool.spare_pct, min: 0, max: 90 }),
      grace: field.seconds("Rebuild grace period", {
        current: pool.rebuild_grace_ms / 1000,
        max: DAY_S,
        hint: "Between a server going down and its rebuild.",
      }),
      undelete_s: field.protection("Keep deleted volumes for", { current: pool.undelete_s, zero: "Not kept" }),
      overprovision: field.number("Overprovisioning limit", {
        current: overprovisionOf(pool),
        max: 1000,
        hint: "Times the usable capacity.",
      }),
    },
    submit: (_, { grace, ...changed }) =>
      set(pool, {
        ...changed,
        has_spare: given(changed.spare_pct),
        has_undelete: given(changed.undelete_s),
        rebuild_grace_ms: grace && grace * 1000,
      }),
  });

export const thresholds = (cluster: Cluster, pool: pb.Pool) =>
  prompt({
    title: `Capacity alerts of ${pool.name}`,
    verb: "Save",
    edits: true,
    fields: {
      high_pct: field.percent("Warning", { current: thresholdsOf(cluster, pool).high, max: 100 }),
      critical_pct: field.percent("Critical", { current: thresholdsOf(cluster, pool).critical, max: 100 }),
    },
    submit: (values) => command({ thresholds: { pool: pool.id, ...values } }),
  });

export const layout = (pool: pb.Pool) =>
  prompt({
    title: `Replicas of ${pool.name}`,
    verb: "Save",
    edits: true,
    text: "Changes are online. New replicas are built at the pace of the rebalance policy.",
    fields: {
      replicas: field.choice("Replicas", REPLICAS, { current: replicasOf(pool) }),
      sites: field.list("Sites, separated by commas", (site) => (field.checkName(site), site), {
        current: pool.sites,
        empty: "Not stretched",
      }),
      preferred_site: field.name("Preferred site of primaries", { current: pool.preferred_site, empty: "None" }),
    },
    submit: (_, changed) =>
      set(pool, {
        layout: { ...changed, has_sites: given(changed.sites), has_preferred_site: given(changed.preferred_site) },
      }),
  });

export const growth = (pool: pb.Pool) =>
  prompt({
    title: `Placement groups of ${pool.name}`,
    verb: "Save",
    edits: true,
    text: "The count can only grow. That is done online, and a rebalance follows.",
    fields: {
      pg_count: field.choice(
        "Placement groups",
        PG_COUNTS.filter(([value]) => value >= pool.pg_count),
        { current: pool.pg_goal || pool.pg_count },
      ),
      automatic: field.checkbox("Grow automatically as disks are added", { current: !pool.fixed_pgs }),
    },
    submit: (_, { pg_count, automatic }) => set(pool, { pg_count, auto_pgs: toggle(automatic) }),
  });

export const media = (pool: pb.Pool) =>
  prompt({
    title: `Media of ${pool.name}`,
    verb: "Save",
    edits: true,
    fields: {
      media: field.choice("Media type", MEDIA, { current: pool.media }),
      encryption: field.checkbox("Refuse unencrypted disks and caches", { current: pool.require_encryption }),
      ram: field.checkbox("Use the servers' RAM caches", { current: !pool.no_ram_cache }),
    },
    submit: (_, { media, encryption, ram }) =>
      set(pool, {
        media: { media, has_media: given(media), require_encryption: toggle(encryption), ram_cache: toggle(ram) },
      }),
  });

export const eviction = (pool: pb.Pool) =>
  prompt({
    title: `Eviction of failing disks in ${pool.name}`,
    verb: "Save",
    edits: true,
    fields: {
      errors_per_hour: field.number("At errors per hour", {
        current: budgetOf(pool).errors_per_hour,
        max: 1e6,
        zero: "Never",
      }),
      slow_times: field.number("Or times slower than its peers", {
        current: budgetOf(pool).slow_times,
        max: 1e6,
        zero: "Never",
      }),
      slow_s: field.seconds("For at least", { current: budgetOf(pool).slow_s, min: 5, max: DAY_S }),
    },
    submit: (budget) => set(pool, { budget }),
  });

export const scrub = (pool: pb.Pool) =>
  prompt({
    title: `Scrubbing of ${pool.name}`,
    verb: "Save",
    edits: true,
    fields: {
      days: field.days("Verify all data every", { current: scrubOf(pool).period_s / DAY_S, max: 365 }),
      bandwidth: field.rate("Bandwidth per disk", {
        current: scrubOf(pool).bw_kib_per_s * 1024,
        min: MIB,
        max: RATE_MAX,
      }),
      paused: field.checkbox("Paused", { current: scrubOf(pool).paused }),
    },
    submit: (_, { days, bandwidth, paused }) =>
      command({
        scrub: {
          pool: pool.id,
          period_s: days && days * DAY_S,
          bw_kib_per_s: kib(bandwidth),
          pause: given(paused) ? (paused ? "SCRUB_PAUSE" : "SCRUB_RESUME") : "SCRUB_AS_IT_IS",
        },
      }),
  });

export function policy(pool: pb.Pool, work: "rebuild" | "rebalance") {
  const active = pool[work];
  const only = <T>(kinds: RegExp, input: field.Field<T>) => field.when((texts) => kinds.test(texts.kind ?? ""), input);
  const rate = (label: string, kibPerSecond: number, zero?: string) =>
    field.rate(label, { current: kibPerSecond * 1024, min: 128 * 1024, max: RATE_MAX, zero });
  const quiet = active?.kind === "POLICY_DYNAMIC_BW" ? active.quiet_ms : 10_000;
  return prompt({
    title: `${work === "rebuild" ? "Rebuild" : "Rebalance"} policy of ${pool.name}`,
    verb: "Save",
    edits: true,
    fields: {
      kind: field.choice("Policy", POLICIES, { current: active?.kind ?? "POLICY_UNLIMITED" }),
      concurrent: only(
        /CONCURRENT|APP|BW|TARGET/,
        field.number("Concurrent I/Os per disk", { current: active?.concurrent_per_device || 1, max: 1024 }),
      ),
      bandwidth: only(/APP|BW/, rate("Bandwidth per disk under load", active?.bw_kib_per_s || 10240)),
      appIops: only(
        /BW/,
        field.number("Application IOPS threshold", { current: active?.app_iops_threshold ?? 0, max: 1e8, zero: "Any" }),
      ),
      appBandwidth: only(/BW/, rate("Application bandwidth threshold", active?.app_bw_kib_per_s ?? 0, "Any")),
      quiet: only(/BW/, field.milliseconds("Quiet period", { current: quiet, min: 0, max: DAY_S * 1000 })),
      p99: only(/TARGET/, field.latency("Application p99 bound", { current: active?.max_p99_us || 10_000, max: 6e7 })),
      minimum: only(/TARGET/, rate("Minimum rate per disk", active?.min_kib_per_s || 1024)),
    },
    submit: (values) => {
      const wanted: Draft<pb.Policy> = {
        kind: values.kind,
        concurrent_per_device: values.concurrent ?? 1,
        bw_kib_per_s: kib(values.bandwidth),
        app_iops_threshold: values.appIops,
        app_bw_kib_per_s: kib(values.appBandwidth),
        quiet_ms: values.quiet,
        max_p99_us: values.p99,
        min_kib_per_s: kib(values.minimum),
      };
      return set(pool, { [work]: wanted });
    },
  });
}
