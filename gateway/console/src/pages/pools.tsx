// SPDX-License-Identifier: MIT
import type { ComponentChildren } from "preact";
import { bytes, count, duration, exactDuration, rate, yesNo } from "../format";
import { action, Actions, type ActionList, type Prompt } from "../forms";
import { Charts } from "../history";
import { byId, deviceStats, known, poolLabel, poolStatus, settingsOf } from "../model";
import type { Cluster, PageProps } from "../model";
import type * as pb from "../proto";
import { POOL } from "../resources";
import { badge, ioColumns, localReads, numeric, Table, type Column } from "../table";
import { Back, Card, Facts, Link, Usage } from "../widgets";
import { confirm, labelOf, MEDIA, remove, rename } from "./common-prompts";
import { DataMovement } from "./movement";
import { describePolicy, policyAction } from "./policies";
import * as prompts from "./pool-prompts";
import { sealingFacts } from "./sealing";

const DAY_S = 86400;
const SOON_S = 14 * DAY_S;
const HORIZON_S = 5 * 365 * DAY_S;

const poolState = (cluster: Cluster, pool: pb.Pool) => cluster.states.objects[pool.id] ?? "waiting";

function Forecast({ cluster, pool }: { cluster: Cluster; pool: pb.Pool }) {
  const capacity = known(poolStatus(cluster, pool.id)?.capacity);
  const trend = cluster.forecasts.find((each) => each.pool === pool.id);
  if (!capacity?.usable) return null;
  if (!capacity.free || cluster.full.has(pool.id)) return <span class="problem">Full.</span>;
  if (!trend) return <span class="muted">The forecast needs ten minutes of history.</span>;
  const left = trend.bytesPerSecond > 0 ? capacity.free / trend.bytesPerSecond : Infinity;
  const basis = `over the last ${duration(trend.basisSeconds)}`;
  if (left > HORIZON_S) return <span class="muted">Not full within five years, at the trend {basis}.</span>;
  return (
    <span class={left < SOON_S ? "problem" : "muted"}>
      Full in about {duration(left)}, at {bytes(trend.bytesPerSecond * DAY_S)} a day {basis}.
    </span>
  );
}

export function PoolUsage({ cluster, pool }: { cluster: Cluster; pool: pb.Pool }) {
  const capacity = known(poolStatus(cluster, pool.id)?.capacity);
  const settings = settingsOf(cluster, pool);
  if (!capacity || !settings) return <span class="muted">Usage is not reported yet.</span>;
  return (
    <>
      <Usage
        used={capacity.usable - capacity.free}
        total={capacity.usable}
        high={settings.high}
        critical={settings.critical}
      />
      <span>
        {bytes(capacity.free)} free of {bytes(capacity.usable)}. <Forecast cluster={cluster} pool={pool} />
      </span>
    </>
  );
}

const describeScrub = ({ paused, period_s, bw_kib_per_s }: pb.Scrub) =>
  paused ? "Paused" : `Every ${exactDuration(period_s)}, ${rate(bw_kib_per_s * 1024)}`;
const describeErrors = ({ errors_per_hour }: pb.Budget) =>
  errors_per_hour ? `At ${count(errors_per_hour)} an hour` : "Never";
const describeSlowness = ({ slow_times, slow_s }: pb.Budget) =>
  slow_times ? `${slow_times} times, for ${exactDuration(slow_s)}` : "Never";

function describeSidelining({ sideline }: pb.Pool, { slow_times }: pb.Budget) {
  if (!slow_times || sideline === "SIDELINE_OFF") return "Never";
  return sideline === "SIDELINE_PRIMARIES" ? "Primaries only" : "Primaries and replicas";
}

function scrubProgress(cluster: Cluster, pool: pb.Pool) {
  const all = cluster.map.devices.filter((each) => each.pool === pool.id).map(({ id }) => deviceStats(cluster, id));
  const sum = (key: "scrub_done" | "scrub_total") => all.reduce((total, stats) => total + (stats?.[key] ?? 0), 0);
  if (!all.some(Boolean)) return "–";
  return `${bytes(sum("scrub_done"))} of ${bytes(sum("scrub_total"))}`;
}

const Group = (props: { title: string; actions: ActionList; of: Record<string, ComponentChildren> }) => (
  <Card title={props.title} aside={<Actions list={props.actions} />}>
    <Facts of={props.of} />
  </Card>
);

function Settings({ cluster, pool }: { cluster: Cluster; pool: pb.Pool }) {
  const edit = (label: string, prompt: (pool: pb.Pool) => Prompt | Promise<Prompt>) =>
    action(label, "backend", () => prompt(pool));
  const scrubNow = () =>
    confirm(`Scrub ${pool.name} now?`, "Start", "All replicas are read and compared, within the bandwidth limit.", {
      scrub: { pool: pool.id, start: true },
    });
  const { budget, scrub } = pool;
  const settings = settingsOf(cluster, pool);
  const waiting = poolStatus(cluster, pool.id)?.growth_waiting;
  const sealing = poolStatus(cluster, pool.id)?.sealing;
  return (
    <div class="grid wide">
      <Group
        title="Settings"
        actions={[edit("Edit settings", prompts.settings), edit("Alerts", prompts.thresholds)]}
        of={{
          Spare: `${pool.spare_pct}%`,
          "Read from": pool.read_from === "READ_NEAREST" ? "Nearest replica" : "Primary",
          "Local reads": localReads(cluster, pool.id),
          "Rebuild grace period": exactDuration(pool.rebuild_grace_ms / 1000),
          "Deleted volumes": pool.undelete_s ? `Kept for ${exactDuration(pool.undelete_s)}` : "Not kept",
          Overprovisioning: settings && `Up to ${settings.overprovision} times`,
          "Capacity alerts": settings && `${settings.high}% and ${settings.critical}%`,
        }}
      />
      <Group
        title="Layout"
        actions={[edit("Replicas", prompts.layout), edit("PGs", prompts.growth), edit("Media", prompts.media)]}
        of={{
          Replicas: settings?.replicas,
          Sites: pool.sites.length > 0 && pool.sites.join(", "),
          "Preferred site": pool.preferred_site || false,
          "Placement groups": `${count(pool.pg_count)}, ${pool.fixed_pgs ? "fixed" : "automatic"}`,
          "Growing to": pool.pg_goal > 0 && `${count(pool.pg_goal)}${waiting ? `: ${waiting}` : ""}`,
          "Media type": labelOf(MEDIA, pool.media),
          "Encryption required": yesNo(pool.require_encryption),
        }}
      />
      <Group
        title="Cold data"
        actions={[edit("Sealing", () => prompts.sealing(cluster, pool))]}
        of={{
          Compression: pool.sealing?.compression === "COMPRESSION_ZSTD" ? "zstd" : "Off",
          "Erasure code": pool.sealing?.erasure_code || "Off",
          "Cold pool": !!pool.sealing?.cold_pool && <Link to="pools" id={pool.sealing.cold_pool} />,
          ...sealingFacts(sealing),
          "Survives the loss of": !!sealing && sealing.survives,
        }}
      />
      <Group
        title="Policies"
        actions={[policyAction(pool, "rebuild"), policyAction(pool, "rebalance")]}
        of={{ Rebuild: describePolicy(pool.rebuild), Rebalance: describePolicy(pool.rebalance) }}
      />
      <Group
        title="Disk health"
        actions={[edit("Scrubbing", prompts.scrub), edit("Scrub now", scrubNow), edit("Eviction", prompts.eviction)]}
        of={{
          Scrub: !!scrub && describeScrub(scrub),
          "This pass": scrubProgress(cluster, pool),
          "Evict for errors": !!budget && describeErrors(budget),
          "Sideline if slow": !!budget && describeSidelining(pool, budget),
          "Evict if slow": !!budget && describeSlowness(budget),
        }}
      />
    </div>
  );
}

function Details({ cluster, pool }: { cluster: Cluster; pool: pb.Pool }) {
  const status = poolStatus(cluster, pool.id);
  const capacity = known(status?.capacity);
  const actions = [
    action("Rename", "backend", () => rename(POOL, pool)),
    action("Remove", "backend", () =>
      remove("KIND_POOL", pool, "Only a pool without volumes and disks can be removed."),
    ),
  ];
  return (
    <>
      <Back to="pools" />
      <Card title={poolLabel(cluster, pool)} badge={poolState(cluster, pool)} aside={<Actions list={actions} />}>
        <PoolUsage cluster={cluster} pool={pool} />
        <Facts
          of={{
            Raw: capacity && bytes(capacity.raw),
            Used: capacity && bytes(capacity.used),
            "Reserved for thick volumes": !!capacity?.reserved_thick && bytes(capacity.reserved_thick),
            "Reserved for migrations": !!capacity?.reserved_migration && bytes(capacity.reserved_migration),
            Spare: capacity && bytes(capacity.spare),
            "Spare spent": !!capacity?.spare_spent && bytes(capacity.spare_spent),
            Provisioned: capacity && bytes(capacity.provisioned),
            "Held by deleted data": capacity && bytes(capacity.reclaimable),
            "Degraded PGs": status && count(status.degraded_pgs),
            "Unavailable PGs": status && count(status.failed_pgs),
            "Rebuild starts in": !!status?.rebuild_in_s && duration(status.rebuild_in_s),
          }}
        />
      </Card>
      <Settings cluster={cluster} pool={pool} />
      <DataMovement work={cluster.status.work.filter((job) => job.pool === pool.id)} />
      <Charts pool={pool.id} />
    </>
  );
}

export function Pools({ cluster, id }: PageProps) {
  const selected = byId(cluster.map.pools, id);
  const amount = (title: string, key: "usable" | "used" | "free" | "provisioned") =>
    numeric<pb.Pool>(
      title,
      (pool) => known(poolStatus(cluster, pool.id)?.capacity)?.[key] ?? -1,
      (value) => (value < 0 ? "–" : bytes(value)),
    );
  const columns: Column<pb.Pool>[] = [
    {
      title: "Name",
      value: (pool) => poolLabel(cluster, pool),
      render: (pool) => <Link to="pools" id={pool.id} name={poolLabel(cluster, pool)} />,
    },
    badge("State", (pool) => poolState(cluster, pool)),
    numeric("Replicas", (pool) => settingsOf(cluster, pool)?.replicas ?? 0, String),
    amount("Usable", "usable"),
    amount("Used", "used"),
    amount("Free", "free"),
    amount("Provisioned", "provisioned"),
    ...ioColumns(cluster),
  ];
  if (selected) return <Details cluster={cluster} pool={selected} />;
  const create = action("Create pool", "backend", () => prompts.create(cluster), { primary: true });
  return (
    <Table noun="pools" rows={cluster.map.pools} columns={columns} rowKey={(pool) => pool.id} actions={[create]} />
  );
}
