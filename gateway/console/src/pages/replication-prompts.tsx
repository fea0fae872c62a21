// SPDX-License-Identifier: MIT
import { del, post } from "../api";
import { act, convert, creation, pathOf, settings, update, type Values } from "../attributes";
import * as field from "../fields";
import { capitalize, dateTime, listed } from "../format";
import { prompt, type Outcome } from "../forms";
import { byId, isSnapshot, loadCluster, nameOf, type Cluster, type Id } from "../model";
import { GROUP, MAPPING, PEER, TARGET } from "../resources";
import type * as v1 from "../v1";
import { Copyable } from "../widgets";
import { confirm, volumePicker } from "./common-prompts";

type Group = v1.ReplicationGroup;

export const peerName = (cluster: Cluster, group: Group) => byId(cluster.peers, group.peer_id)?.name ?? "the peer";

const send = (group: Group, name: string, body?: Values) => act(GROUP, group.id, name, body);

const members = (volumes: Id[]) => volumes.map((volume_id) => ({ volume_id }));

/** Those that the MDM is likely to accept. The inventory does not name the snapshots of recovery points. */
function newMembers(cluster: Cluster) {
  const groups = cluster.replication_groups;
  const taken = new Set(groups.flatMap((group) => group.members.map((member) => member.volume_id)));
  const isPoint = (volume: v1.Volume) => isSnapshot(volume) && volume.read_only && taken.has(volume.parent_id ?? "");
  return volumePicker(
    cluster,
    (volume) =>
      !taken.has(volume.id) && !volume.created_by_policy_id && !volume.secure_until_unix_s && !isPoint(volume),
  );
}

const presentMembers = (cluster: Cluster, group: Group) =>
  volumePicker(
    cluster,
    ({ id }) => group.members.some((member) => member.volume_id === id) || group.unprotected_volume_ids.includes(id),
  );

const pointChoice = (points: v1.RecoveryPoint[]) =>
  field.choice("Recovery point", [
    [0, "The newest"],
    ...points
      .map(({ number, taken_unix_ms }): field.Option<number> => [number, `${number}: ${dateTime(taken_unix_ms)}`])
      .reverse(),
  ]);

export const peerToken = () =>
  prompt({
    title: "Invite another cluster",
    verb: "Create token",
    fields: { name: field.name("Name for that cluster here", { empty: "Its system name" }) },
    submit: async (_, changed) => {
      const { token } = await post<{ token: string }>("peers/actions/create-token", changed);
      return {
        result: (
          <>
            <p>Paste this token into Add peer on the other cluster. It is shown only once.</p>
            <Copyable label="Peer token" text={token} />
          </>
        ),
      };
    },
  });

export const addPeer = () => creation(PEER, { title: "Add a peer", verb: "Add peer" });

export const editPeer = ({ id, name }: v1.Peer) => settings(PEER, id, { title: `Edit ${name}` });

export const removePeer = ({ id, name }: v1.Peer) =>
  confirm(`Remove ${name}?`, "Remove", "Only a peer without groups can be removed.", () => del(pathOf(PEER, id)), true);

export const create = (cluster: Cluster, peers: v1.Peer[]) =>
  creation(GROUP, {
    title: "Create a replication group",
    text: "Every recovery point is crash-consistent across the group's volumes.",
    styles: {
      peer_id: { field: field.choice("Peer", field.named(peers)) },
      members: { field: convert(newMembers(cluster), members) },
      peer_pool_name: { initial: peers[0]?.pools[0] },
    },
  });

export function edit(group: Group) {
  const wrap = (input: field.Field<unknown>) => field.onlyIf(group.role === "source", input);
  return settings(GROUP, group.id, {
    title: `Edit ${group.name}`,
    styles: { peer_pool_name: { wrap }, verify_interval_seconds: { wrap } },
    more: { paused: field.checkbox("Paused", { current: group.paused }) },
    send: async (body, _, { paused }) => {
      const outcome = Object.keys(body).length ? await update(GROUP, group.id, body) : undefined;
      return paused === undefined ? outcome : await send(group, paused ? "pause" : "resume");
    },
  });
}

export const sync = (group: Group) =>
  prompt({
    title: `Sync now: ${group.name}`,
    verb: "Sync now",
    text: "A recovery point is taken and sent without delay.",
    fields: { full: field.checkbox("Send all data again, instead of the changes") },
    submit: (_, changed) => send(group, "sync", changed),
  });

export const changeVolumes = (cluster: Cluster, group: Group, verb: "Add" | "Remove") =>
  prompt({
    title: `${verb} volumes of ${group.name}`,
    verb: `${verb} volumes`,
    fields: { volumes: verb === "Add" ? newMembers(cluster) : presentMembers(cluster, group) },
    submit: ({ volumes }) =>
      send(group, verb === "Add" ? "add-volumes" : "remove-volumes", {
        members: members(volumes),
      }),
  });

export const simple = (group: Group, verb: string, name: string, text: string) =>
  confirm(`${verb}: ${group.name}`, verb, text, () => send(group, name));

/** Why the MDM would refuse a change of roles, as far as the status shows it. */
function obstacle(cluster: Cluster, id: Id, state: string) {
  const group = byId(cluster.replication_groups, id);
  if (!group) return "The group no longer exists.";
  if (byId(cluster.peers, group.peer_id)?.state !== "connected") return `${peerName(cluster, group)} is not connected.`;
  return group.state === state ? "" : `The group's state is ${group.state}. ${capitalize(group.error ?? "")}`;
}

/** A source gives up its role only without writable mappings and publications. */
function writersOf(cluster: Cluster, group: Group, publications: v1.Target[], state: "replicating" | "conflict") {
  const writes = (use: { volume_id: Id; read_only: boolean }) =>
    !use.read_only && group.members.some((member) => member.volume_id === use.volume_id);
  const published = publications.filter((each) => writes(each) && each.state !== "suspended").map(({ id }) => id);
  const writers = cluster.mappings.filter((each) => writes(each) && !published.includes(each.volume_id));
  const names = (volumes: Id[]) => listed(volumes.map((volume) => nameOf(cluster, volume)));
  const describe = (mappings: v1.Mapping[]) =>
    listed(
      mappings.map(({ volume_id: volume, sdc_id: sdc }) => `${nameOf(cluster, volume)} from ${nameOf(cluster, sdc)}`),
    );
  const restore = async (removed: v1.Mapping[]) => {
    const lost = [];
    for (const mapping of removed) {
      const { volume_id, sdc_id, probe } = mapping;
      const limits = Object.fromEntries(
        Object.entries(mapping).filter(([name, value]) => value && MAPPING.dialogs.limits.includes(name)),
      );
      const shared = (cluster.mappingsByVolume.get(volume_id)?.length ?? 0) > 1;
      if (!(await post(MAPPING.plural, { volume_id, sdc_id, probe, shared, ...limits }).catch(() => false)))
        lost.push(mapping);
    }
    if (lost.length) return `Unmapping ${describe(lost)} could not be undone.`;
    return removed.length ? "The mappings were restored; their clients must open the volumes again." : "";
  };
  const unmapAndSend = async (request: () => Promise<Outcome>) => {
    const now = await loadCluster();
    const why = obstacle(now, group.id, state);
    if (why) throw new Error(`Nothing was unmapped. ${why}`);
    const removed = [];
    const suspended = [];
    try {
      for (const { volume_id: volume, sdc_id: sdc } of writers) {
        const mapping = now.mappingsByVolume.get(volume)?.find((each) => each.sdc_id === sdc);
        if (!mapping) continue;
        await del(pathOf(MAPPING, mapping.id));
        removed.push(mapping);
      }
      for (const volume of published) {
        await act(TARGET, volume, "suspend");
        suspended.push(volume);
      }
      return await request();
    } catch (error) {
      const left = [];
      for (const volume of suspended) if (!(await act(TARGET, volume, "resume").catch(() => false))) left.push(volume);
      const lost = left.length ? `To keep using ${names(left)} here, resume the publication.` : "";
      throw new Error(`${(error as Error).message}. ${await restore(removed)} ${lost}`);
    }
  };
  const steps = [writers.length && `unmap ${describe(writers)}`, published.length && `suspend ${names(published)}`];
  const label = capitalize(steps.filter(Boolean).join(", and "));
  const hint = published.length
    ? `Publications are not replicated. Publish or resume ${names(published)} at ${peerName(cluster, group)}.`
    : undefined;
  return {
    field: field.onlyIf(!!label, field.checkbox(label, { hint })),
    send: (unmap: boolean | undefined, request: () => Promise<Outcome>) => (unmap ? unmapAndSend(request) : request()),
  };
}

export function failover(cluster: Cluster, group: Group, publications: v1.Target[]) {
  const writers = writersOf(cluster, group, publications, "replicating");
  return prompt({
    title: `Fail over ${group.name} to ${peerName(cluster, group)}?`,
    verb: "Fail over",
    danger: true,
    text: `Stop the applications first. The last changes are sent, and then ${peerName(cluster, group)}
      becomes the source and replicates back. No data is lost.`,
    fields: { unmap: writers.field, confirmation: field.confirmation("group", group.name) },
    submit: ({ unmap }) => writers.send(unmap, () => send(group, "failover")),
  });
}

export const promote = (cluster: Cluster, group: Group, points: v1.RecoveryPoint[]) =>
  prompt({
    title: `Promote ${group.name}?`,
    verb: "Promote",
    danger: true,
    operation: "promoteReplicationGroup",
    text: `Only for a disaster: writes at ${peerName(cluster, group)} after the recovery point are lost.
      If that cluster works, fail over there instead.`,
    fields: { point: pointChoice(points), confirmation: field.confirmation("group", group.name) },
    submit: ({ point }) => send(group, "promote", { point: point || undefined, force: true }),
  });

export function failback(cluster: Cluster, group: Group, publications: v1.Target[]) {
  const writers = writersOf(cluster, group, publications, "conflict");
  return prompt({
    title: `Make ${group.name} a target of ${peerName(cluster, group)}?`,
    verb: "Fail back",
    danger: true,
    operation: "failBackReplicationGroup",
    fields: { unmap: writers.field, confirmation: field.confirmation("group", group.name) },
    submit: ({ unmap }) => writers.send(unmap, () => send(group, "failback", { force: true })),
  });
}

export const test = (group: Group, points: v1.RecoveryPoint[]) =>
  prompt({
    title: `Test ${group.name}`,
    verb: "Start test",
    text: "Writable clones of a recovery point are created, and replication continues.",
    fields: { point: pointChoice(points), suffix: field.name("Suffix of the clones", { initial: "test" }) },
    submit: ({ point, suffix }) => send(group, "test", { point: point || undefined, suffix }),
  });

export const endTest = (cluster: Cluster, group: Group) =>
  prompt({
    title: `End the test of ${group.name}?`,
    verb: "End test",
    danger: true,
    operation: "endReplicationTest",
    text: `This deletes ${listed(group.test_volume_ids.map((id) => nameOf(cluster, id)))}.`,
    fields: {
      force: field.onlyIf(
        group.test_volume_ids.some((id) => cluster.mappingsByVolume.has(id)),
        field.checkbox("Unmap the clones"),
      ),
    },
    submit: (values) => send(group, "end-test", values),
  });

export const remove = (cluster: Cluster, group: Group) =>
  prompt({
    title: `Delete ${group.name}?`,
    verb: "Delete",
    danger: true,
    operation: "deleteReplicationGroup",
    text: `Delete the group at ${peerName(cluster, group)} too.`,
    fields: { confirmation: field.confirmation("group", group.name) },
    submit: () => del(pathOf(GROUP, group.id)),
  });
