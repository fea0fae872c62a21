// SPDX-License-Identifier: MIT
import { bytes, count, dateTime, duration, exactDuration, micros, plural, rate } from "../format";
import { action, Actions, type ActionList } from "../forms";
import { byId, type Cluster, type PageProps } from "../model";
import type * as pb from "../proto";
import { badge, factsOf, numeric, Table, type Column } from "../table";
import { Alert, Back, Badge, Card, Facts, Item, Link, Links, Message } from "../widgets";
import * as prompts from "./replication-prompts";
import { useTargets } from "./targets";

const isSource = (group: pb.GroupStatus) => group.role === "REPLICATION_SOURCE";

function stateOf(cluster: Cluster, group: pb.GroupStatus) {
  const state = cluster.states.objects[group.id] ?? group.state;
  return state === "replicating" && group.rpo_violated ? "late" : state;
}

const FACTS: Column<pb.GroupStatus>[] = [
  { title: "Role", value: (group) => (isSource(group) ? "Source" : "Target") },
  { title: "Peer", value: (group) => group.peer_name },
  numeric("Lag", (group) => group.lag_ms / 1000, duration),
  numeric("RPO", (group) => group.rpo_s, exactDuration),
];

function actionsOf(cluster: Cluster, group: pb.GroupStatus, targets: ReturnType<typeof useTargets>): ActionList {
  const loading = { blocked: targets.loaded || targets.error ? undefined : "Loading the publications" };
  const simple = (verb: string, op: pb.ReplicationOp, text: string) =>
    action(verb, "frontend", () => prompts.simple(group, verb, op, text));
  const source = [
    action("Sync now", "frontend", () => prompts.sync(group)),
    group.full_requested && simple("Withdraw full copy", "REPLICATION_CANCEL_FULL", "Only the changes are sent."),
    group.verification
      ? simple("Cancel verification", "REPLICATION_CANCEL_VERIFY", "Differences found so far are still repaired.")
      : simple("Verify", "REPLICATION_VERIFY", "Both clusters read the newest recovery point and compare hashes."),
    action("Add volumes", "frontend", () => prompts.changeVolumes(cluster, group, "Add")),
    action("Remove volumes", "frontend", () => prompts.changeVolumes(cluster, group, "Remove")),
    group.state === "failover"
      ? simple("Cancel failover", "REPLICATION_CANCEL_FAILOVER", "This cluster stays the source.")
      : action("Fail over", "frontend", () => prompts.failover(cluster, group, targets.publications), loading),
    group.state === "conflict" &&
      action("Fail back", "frontend", () => prompts.failback(cluster, group, targets.publications), loading),
  ];
  const target = [
    group.test_volumes.length
      ? action("End test", "frontend", () => prompts.endTest(cluster, group))
      : action("Test", "frontend", () => prompts.test(group)),
    action("Promote", "frontend", () => prompts.promote(group)),
  ];
  return [
    action("Edit", "frontend", () => prompts.edit(group)),
    ...(isSource(group) ? source : target),
    action("Delete", "frontend", () => prompts.remove(group)),
  ];
}

function resultOf(pass: pb.Verification) {
  const parts = [
    `${bytes(pass.compared_bytes)} compared`,
    pass.differing_bytes ? `${bytes(pass.differing_bytes)} differed` : "no difference",
    pass.unreadable_bytes && `${bytes(pass.unreadable_bytes)} unreadable at the source`,
  ];
  return parts.filter(Boolean).join(", ");
}

function Verification({ group }: { group: pb.GroupStatus }) {
  const { verification, verified } = group;
  return (
    <Card title="Verification">
      <Alert message={group.verify_error} />
      {verification && (
        <progress value={group.verify_done_bytes} max={group.verify_size_bytes || 1} aria-label="Verification" />
      )}
      <Facts
        of={{
          Interval: group.verify_interval_s ? exactDuration(group.verify_interval_s) : "On request only",
          Running: !!verification && resultOf(verification),
          "Last verified": verified ? dateTime(verified.finished_unix_ms) : "Never",
          Result: !!verified && resultOf(verified),
        }}
      />
    </Card>
  );
}

function titleOf(group: pb.GroupStatus, { number }: pb.RecoveryPoint) {
  if (group.damaged_points.includes(number)) return `Point ${count(number)} (may be damaged)`;
  return `Point ${count(number)}${group.differing_points.includes(number) ? " (may differ at the peer)" : ""}`;
}

function Details({ cluster, group }: { cluster: Cluster; group: pb.GroupStatus }) {
  const { progress, totals } = group;
  const actions = actionsOf(cluster, group, useTargets(cluster));
  const oversized = group.members.filter((member) => member.source_size).map((member) => member.volume);
  return (
    <>
      <Back to="replication" />
      <Card title={group.name} badge={stateOf(cluster, group)} aside={<Actions list={actions} />}>
        <Alert message={group.error} />
        <Alert message={group.damage} />
        {progress?.transferring && (
          <progress value={progress.done_bytes} max={progress.size_bytes || 1} aria-label="Transfer" />
        )}
        <Facts
          of={{
            ...factsOf(FACTS, group),
            Volumes: <Links to="volumes" ids={group.members.map((member) => member.volume)} most={64} />,
            "Larger than their source": oversized.length > 0 && <Links to="volumes" ids={oversized} />,
            "No longer replicated": group.unprotected.length > 0 && group.unprotected.join(", "),
            "Pool at the peer": isSource(group) && (group.remote_pool || undefined),
            Transfer: group.queued && "Waits for those of other groups",
            "Points kept": group.keep,
            "Last cycle": !!totals?.cycles && `${bytes(totals.last_bytes)} in ${duration(totals.last_ms / 1000)}`,
            "Test clones": group.test_volumes.length > 0 && <Links to="volumes" ids={group.test_volumes} />,
            "Kept by failback": group.diverged_snapshots.length > 0 && (
              <Links to="volumes" ids={group.diverged_snapshots} />
            ),
          }}
        />
      </Card>
      <Verification group={group} />
      <Card title="Recovery points">
        {!group.points.length && <p class="muted">None yet.</p>}
        {[...group.points].reverse().map((point) => (
          <Item key={point.number} title={titleOf(group, point)} aside={dateTime(point.unix_ms)} />
        ))}
      </Card>
    </>
  );
}

function Peers({ peers, daemons }: Pick<pb.ReplicationStatus, "peers" | "daemons">) {
  const running = daemons.map((daemon) => `${daemon.name} (${daemon.active ? "active" : "standby"})`).join(", ");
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
          plural(peer.groups, "group"),
          peer.rtt_us && `${micros(peer.rtt_us)} round trip`,
          peer.bytes_per_s && `up to ${rate(peer.bytes_per_s)}`,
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
  const { groups = [], peers = [], daemons = [] } = cluster.status.replication ?? {};
  const selected = byId(groups, id);
  const columns: Column<pb.GroupStatus>[] = [
    { title: "Name", value: (group) => group.name, render: (group) => <Link to="replication" {...group} /> },
    badge("State", (group) => stateOf(cluster, group)),
    ...FACTS,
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
