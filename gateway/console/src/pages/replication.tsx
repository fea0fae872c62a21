// SPDX-License-Identifier: MIT
import { pathOf } from "../attributes";
import { bytes, count, dateTime, duration, exactDuration, micros, plural, rate } from "../format";
import { action, Actions, type ActionList } from "../forms";
import { byId, type Cluster, type PageProps } from "../model";
import { useGet } from "../query";
import { GROUP } from "../resources";
import { badge, factsOf, figure, numeric, Table, type Column } from "../table";
import type * as v1 from "../v1";
import { Alert, Back, Badge, Card, Facts, Item, Link, Links, Message } from "../widgets";
import * as prompts from "./replication-prompts";
import { useTargets } from "./targets";

const isSource = (group: v1.ReplicationGroup) => group.role === "source";

const stateOf = ({ state, rpo_violated }: v1.ReplicationGroup) =>
  state === "replicating" && rpo_violated ? "late" : state;

const facts = (cluster: Cluster): Column<v1.ReplicationGroup>[] => [
  { title: "Role", value: (group) => (isSource(group) ? "Source" : "Target") },
  { title: "Peer", value: (group) => prompts.peerName(cluster, group) },
  figure(
    "Lag",
    (group) => group.lag_ms,
    (ms) => duration(ms / 1000),
  ),
  numeric("RPO", (group) => group.rpo_seconds, exactDuration),
];

function actionsOf(
  cluster: Cluster,
  group: v1.ReplicationGroup,
  targets: ReturnType<typeof useTargets>,
  points: v1.RecoveryPoint[],
): ActionList {
  const loading = { blocked: targets.loaded || targets.error ? undefined : "Loading the publications" };
  const simple = (verb: string, name: string, text: string) =>
    action(verb, "frontend", () => prompts.simple(group, verb, name, text));
  const source = [
    action("Sync now", "frontend", () => prompts.sync(group)),
    group.full_copy_requested && simple("Withdraw full copy", "cancel-full-copy", "Only the changes are sent."),
    group.verification
      ? simple("Cancel verification", "cancel-verify", "Differences found so far are still repaired.")
      : simple("Verify", "verify", "Both clusters read the newest recovery point and compare hashes."),
    action("Add volumes", "frontend", () => prompts.changeVolumes(cluster, group, "Add")),
    action("Remove volumes", "frontend", () => prompts.changeVolumes(cluster, group, "Remove")),
    group.state === "failover"
      ? simple("Cancel failover", "cancel-failover", "This cluster stays the source.")
      : action("Fail over", "frontend", () => prompts.failover(cluster, group, targets.publications), loading),
    group.state === "conflict" &&
      action("Fail back", "frontend", () => prompts.failback(cluster, group, targets.publications), loading),
  ];
  const target = [
    group.test_volume_ids.length
      ? action("End test", "frontend", () => prompts.endTest(cluster, group))
      : action("Test", "frontend", () => prompts.test(group, points)),
    action("Promote", "frontend", () => prompts.promote(cluster, group, points)),
  ];
  return [
    action("Edit", "frontend", () => prompts.edit(group)),
    ...(isSource(group) ? source : target),
    action("Delete", "frontend", () => prompts.remove(cluster, group)),
  ];
}

function resultOf(pass: v1.Verification) {
  const parts = [
    `${bytes(pass.compared_bytes)} compared`,
    pass.differing_bytes ? `${bytes(pass.differing_bytes)} differed` : "no difference",
    pass.unreadable_bytes && `${bytes(pass.unreadable_bytes)} unreadable at the source`,
  ];
  return parts.filter(Boolean).join(", ");
}

function Verification({ group }: { group: v1.ReplicationGroup }) {
  const { verification, verified } = group;
  return (
    <Card title="Verification">
      <Alert message={group.verify_error} />
      {verification && (
        <progress value={group.verify_done_bytes} max={group.verify_size_bytes || 1} aria-label="Verification" />
      )}
      <Facts
        of={{
          Interval: group.verify_interval_seconds ? exactDuration(group.verify_interval_seconds) : "On request only",
          Running: !!verification && resultOf(verification),
          "Last verified": verified?.finished_unix_ms ? dateTime(verified.finished_unix_ms) : "Never",
          Result: !!verified && resultOf(verified),
        }}
      />
    </Card>
  );
}

const DOUBTS = { ok: "", damaged: " (may be damaged)", differs: " (may differ at the peer)" };

function Details({ cluster, group }: { cluster: Cluster; group: v1.ReplicationGroup }) {
  const { data, error } = useGet<v1.RecoveryPoints>(`${pathOf(GROUP, group.id)}/recovery-points`);
  const points = data?.items ?? [];
  const actions = actionsOf(cluster, group, useTargets(), points);
  const { transfer, oversized_volume_ids: oversized, unprotected_volume_ids: unprotected } = group;
  return (
    <>
      <Back to="replication" />
      <Card title={group.name} badge={stateOf(group)} aside={<Actions list={actions} />}>
        <Alert message={group.error} />
        <Alert message={group.damage} />
        {group.transferring && transfer && (
          <progress value={transfer.done_bytes} max={transfer.size_bytes || 1} aria-label="Transfer" />
        )}
        <Facts
          of={{
            ...factsOf(facts(cluster), group),
            Volumes: <Links to="volumes" ids={group.members.map((member) => member.volume_id)} most={64} />,
            "Larger than their source": oversized.length > 0 && <Links to="volumes" ids={oversized} />,
            "No longer replicated": unprotected.length > 0 && <Links to="volumes" ids={unprotected} />,
            "Pool at the peer": isSource(group) && group.peer_pool_name,
            Transfer: group.queued && "Waits for those of other groups",
            "Points kept": group.keep,
            "Last cycle":
              group.cycles > 0 && `${bytes(group.last_cycle_bytes)} in ${duration(group.last_cycle_ms / 1000)}`,
            "Test clones": group.test_volume_ids.length > 0 && <Links to="volumes" ids={group.test_volume_ids} />,
            "Kept by failback": group.diverged_snapshot_ids.length > 0 && (
              <Links to="volumes" ids={group.diverged_snapshot_ids} />
            ),
          }}
        />
      </Card>
      <Verification group={group} />
      <Card title="Recovery points">
        <Alert message={error} />
        {data && !points.length && <p class="muted">None yet.</p>}
        {[...points].reverse().map((point) => (
          <Item
            key={point.number}
            title={`Point ${count(point.number)}${DOUBTS[point.condition]}`}
            aside={dateTime(point.taken_unix_ms)}
          />
        ))}
      </Card>
    </>
  );
}

function Peers({ peers, daemons }: { peers: v1.Peer[]; daemons: v1.ReplicationDaemon[] }) {
  const running = daemons.map((daemon) => `${daemon.name} (${daemon.state})`).join(", ");
  const actions = [
    action("Invite a cluster", "users", prompts.peerToken),
    action("Add peer", "users", prompts.addPeer),
  ];
  return (
    <Card title="Peers" aside={<Actions list={actions} />}>
      <p class="muted">
        <Message text={running ? `Replication daemons: ${running}.` : "No `ashlar-sdr` runs in this cluster."} />
      </p>
      {peers.map((peer) => {
        const list = [
          action("Edit", "users", () => prompts.editPeer(peer)),
          action("Remove", "users", () => prompts.removePeer(peer)),
        ];
        const facts = [
          peer.addresses.join(", "),
          plural(peer.group_count, "group"),
          peer.rtt_us && `${micros(peer.rtt_us)} round trip`,
          peer.bandwidth_limit_bytes_per_s && `up to ${rate(peer.bandwidth_limit_bytes_per_s)}`,
        ];
        return (
          <Item
            key={peer.id}
            title={[peer.name, " ", <Badge key="state" state={peer.state} />]}
            aside={<Actions of={peer.name} list={list} />}
          >
            <span class="muted">{facts.filter(Boolean).join(" · ")}</span>
            <Alert message={peer.error} />
          </Item>
        );
      })}
    </Card>
  );
}

export function Replication({ cluster, id }: PageProps) {
  const { replication_groups: groups, peers, replication_daemons: daemons } = cluster;
  const selected = byId(groups, id);
  const columns: Column<v1.ReplicationGroup>[] = [
    { title: "Name", value: (group) => group.name, render: (group) => <Link to="replication" {...group} /> },
    badge("State", (group) => stateOf(group)),
    ...facts(cluster),
    numeric("Volumes", (group) => group.members.length, count),
  ];
  const create = action("Create group", "frontend", () => prompts.create(cluster, peers), {
    primary: true,
    blocked: peers.length ? undefined : "Add a peer first",
  });
  if (selected) return <Details cluster={cluster} group={selected} />;
  return (
    <>
      <Table noun="groups" rows={groups} columns={columns} rowKey={(group) => group.id} actions={[create]} />
      <Peers peers={peers} daemons={daemons} />
    </>
  );
}
