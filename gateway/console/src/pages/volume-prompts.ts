// SPDX-License-Identifier: MIT
import { command } from "../api";
import { creation, editor } from "../attributes";
import * as field from "../fields";
import { exactBytes, exactDuration, listed } from "../format";
import { prompt } from "../forms";
import { byId, groupBy, type Cluster } from "../model";
import type * as pb from "../proto";
import { VOLUME } from "../resources";
import { confirm, poolOptions } from "./common-prompts";

/** What becomes of data that is deleted or replaced. */
export function retention(cluster: Cluster, volume: pb.Volume) {
  const seconds = byId(cluster.map.pools, volume.pool)?.undelete_s;
  return seconds
    ? `It can be restored from Deleted volumes for ${exactDuration(seconds)}.`
    : "This cannot be undone, because the pool does not keep deleted volumes.";
}

export const create = (cluster: Cluster) =>
  creation(VOLUME, {
    title: "Create volume",
    styles: { pool_id: { field: field.choice("Storage pool", poolOptions(cluster)) } },
  });

export function resize(volume: pb.Volume) {
  const wrap = (absolute: field.Field<unknown>) => ({
    ...absolute,
    hint: "A size, or an increase such as +10 GiB. A volume cannot shrink.",
    parse: async (text: string) => {
      if (!text.startsWith("+")) return await absolute.parse(text);
      const increase = await field.size("").parse(text.slice(1));
      const { value, preview } = await absolute.parse(exactBytes(volume.size + increase.value));
      return { value, preview: `${increase.preview} more: ${preview}` };
    },
  });
  return editor(VOLUME, volume.id, VOLUME.dialogs.resize, {
    title: `Resize ${volume.name}`,
    verb: "Resize",
    styles: { size_bytes: { label: "New size", min: volume.size, wrap } },
  });
}

function deletedBy(cluster: Cluster, volume: pb.Volume, mode: string) {
  const tree = cluster.map.volumes.filter((each) => each.vtree === volume.vtree);
  const children = groupBy(tree, (each) => each.parent);
  const below = (parent: pb.Volume): pb.Volume[] =>
    (children.get(parent.id) ?? []).flatMap((child) => [child, ...below(child)]);
  if (mode === "DELETE_WHOLE_VTREE") return tree;
  return [...(mode === "DELETE_DESCENDANTS_ONLY" ? [] : [volume]), ...(mode === "DELETE_ONLY_ME" ? [] : below(volume))];
}

const deleteMode = (cluster: Cluster, volume: pb.Volume): field.Field<pb.DeleteMode> => ({
  ...field.choice<pb.DeleteMode>("What to delete", [
    ["DELETE_ONLY_ME", "Only this volume"],
    ["DELETE_INCLUDING_DESCENDANTS", "This volume, its snapshots and clones"],
    ["DELETE_DESCENDANTS_ONLY", "Only its snapshots and clones"],
    ["DELETE_WHOLE_VTREE", "Its sources too, with all their snapshots and clones"],
  ]),
  explain: (mode) => {
    const names = deletedBy(cluster, volume, mode).map(({ name }) => name);
    return `This deletes ${listed(names, 10) || "nothing"}.`;
  },
});

export const remove = (cluster: Cluster, volume: pb.Volume) =>
  prompt({
    title: `Delete ${volume.name}?`,
    verb: "Delete",
    danger: true,
    text: retention(cluster, volume),
    fields: {
      mode: field.onlyIf(
        cluster.map.volumes.some((each) => each.vtree === volume.vtree && each !== volume),
        deleteMode(cluster, volume),
      ),
      confirmation: field.confirmation("volume", volume.name),
    },
    // A cluster that has not enabled snapshots knows only the plain removal.
    submit: ({ mode }) =>
      command(
        mode ? { volume_delete: { volume: volume.id, mode } } : { remove: { kind: "KIND_VOLUME", id: volume.id } },
      ),
  });

export const undelete = (volume: pb.Volume) =>
  prompt({
    title: `Restore ${volume.name}`,
    verb: "Restore",
    text: "It returns without its mappings.",
    fields: { name: field.name("Name", { current: volume.name }) },
    submit: (_, changed) => command({ undelete: { volume: volume.id, ...changed } }),
  });

export const purge = (volume: pb.Volume) =>
  prompt({
    title: `Purge ${volume.name}?`,
    verb: "Purge",
    danger: true,
    text: "Its capacity is freed. This cannot be undone.",
    fields: { confirmation: field.confirmation("volume", volume.name) },
    submit: () => command({ undelete: { volume: volume.id, purge: true } }),
  });

export function migrate(cluster: Cluster, volume: pb.Volume) {
  const source = byId(cluster.map.pools, volume.pool);
  const pools = cluster.map.pools.filter((pool) => pool.id !== volume.pool && pool.domain === source?.domain);
  return prompt({
    title: `Migrate ${volume.name}`,
    verb: "Migrate",
    text: `The volume moves online, with its snapshots and clones, to another pool of its protection domain. The
      rebalance policy sets the pace.`,
    fields: {
      pool: field.choice("To the pool", poolOptions(cluster, pools)),
      allow_unencrypted: field.when(
        (texts) => !!source?.require_encryption && !byId(pools, Number(texts.pool))?.require_encryption,
        field.checkbox("Migrate although that pool does not require encryption"),
      ),
    },
    submit: (values) => command({ migrate: { volume: volume.id, action: "MIGRATE_START", ...values } }),
  });
}

const STEERING = {
  Pause: ["MIGRATE_PAUSE", "The volume stays in use, and what has moved stays where it is."],
  Resume: ["MIGRATE_RESUME", "The rest is moved."],
  Cancel: ["MIGRATE_CANCEL", "What has moved is moved back."],
} as const;

export const steerMigration = (volume: pb.Volume, verb: keyof typeof STEERING) =>
  confirm(`${verb} the migration of ${volume.name}?`, `${verb} migration`, STEERING[verb][1], {
    migrate: { volume: volume.id, action: STEERING[verb][0] },
  });
