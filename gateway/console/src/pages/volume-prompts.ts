// SPDX-License-Identifier: MIT
import { del, post } from "../api";
import { act, creation, editor, pathOf } from "../attributes";
import * as field from "../fields";
import { exactBytes, exactDuration, listed } from "../format";
import { prompt } from "../forms";
import { byId, groupBy, type Cluster } from "../model";
import { VOLUME } from "../resources";
import type * as v1 from "../v1";
import { confirm, poolOptions } from "./common-prompts";

/** What becomes of data that is deleted or replaced. */
export function retention(cluster: Cluster, volume: v1.Volume) {
  const pool = byId(cluster.pools, volume.pool_id);
  const condition = pool?.undelete_purgeable ? ", as long as the pool has room" : "";
  return pool?.undelete_retention_seconds
    ? `It can be restored from Deleted volumes for ${exactDuration(pool.undelete_retention_seconds)}${condition}.`
    : "This cannot be undone, because the pool does not keep deleted volumes.";
}

export const create = (cluster: Cluster) =>
  creation(VOLUME, {
    title: "Create volume",
    styles: { pool_id: { field: field.choice("Pool", poolOptions(cluster)) } },
  });

export function resize(volume: v1.Volume) {
  const wrap = (absolute: field.Field<unknown>) => ({
    ...absolute,
    hint: "A size, or an increase such as +10 GiB. A volume cannot shrink.",
    parse: async (text: string) => {
      if (!text.startsWith("+")) return await absolute.parse(text);
      const increase = await field.size("").parse(text.slice(1));
      const { value, preview } = await absolute.parse(exactBytes(volume.size_bytes + increase.value));
      return { value, preview: `${increase.preview} more: ${preview}` };
    },
  });
  return editor(VOLUME, volume.id, VOLUME.dialogs.resize, {
    title: `Resize ${volume.name}`,
    verb: "Resize",
    styles: { size_bytes: { label: "New size", min: volume.size_bytes, wrap } },
  });
}

function deletedBy(cluster: Cluster, volume: v1.Volume, mode: string) {
  const tree = cluster.volumes.filter((each) => each.vtree_id === volume.vtree_id);
  const children = groupBy(tree, (each) => each.parent_id);
  const below = (parent: v1.Volume): v1.Volume[] =>
    (children.get(parent.id) ?? []).flatMap((child) => [child, ...below(child)]);
  if (mode === "whole-vtree") return tree.filter((each) => each.lineage_id === volume.lineage_id);
  return [...(mode === "descendants-only" ? [] : [volume]), ...(mode === "only-me" ? [] : below(volume))];
}

const deleteMode = (cluster: Cluster, volume: v1.Volume): field.Field<string> => ({
  ...field.choice<string>("What to delete", [
    ["only-me", "Only this volume"],
    ["including-descendants", "This volume, its snapshots and clones"],
    ["descendants-only", "Only its snapshots and clones"],
    ["whole-vtree", "Its sources too, with all their snapshots and clones"],
  ]),
  explain: (mode) => {
    const names = deletedBy(cluster, volume, mode).map(({ name }) => name);
    return `This deletes ${listed(names, 10) || "nothing"}.`;
  },
});

export const remove = (cluster: Cluster, volume: v1.Volume) =>
  prompt({
    title: `Delete ${volume.name}?`,
    verb: "Delete",
    danger: true,
    operation: "deleteVolume",
    undo: retention(cluster, volume),
    fields: {
      mode: field.onlyIf(
        cluster.volumes.some((each) => each.vtree_id === volume.vtree_id && each !== volume),
        deleteMode(cluster, volume),
      ),
      confirmation: field.confirmation("volume", volume.name),
    },
    submit: ({ mode }) => del(pathOf(VOLUME, volume.id), { mode }),
  });

export const undelete = (volume: v1.DeletedVolume) =>
  prompt({
    title: `Restore ${volume.name}`,
    verb: "Restore",
    text: volume.contents_of_id
      ? "It returns as a snapshot. Revert the volume to it to get the former data back."
      : "It returns without its mappings.",
    fields: { name: field.name("Name", { current: volume.name }) },
    submit: (_, changed) => post(`deleted-volumes/${volume.id}/actions/undelete`, changed),
  });

export const purge = (volume: v1.DeletedVolume) =>
  prompt({
    title: `Purge ${volume.name}?`,
    verb: "Purge",
    danger: true,
    operation: "purgeDeletedVolume",
    fields: { confirmation: field.confirmation("volume", volume.name) },
    submit: () => del(`deleted-volumes/${volume.id}`),
  });

export function migrate(cluster: Cluster, volume: v1.Volume) {
  const source = byId(cluster.pools, volume.pool_id);
  const pools = cluster.pools.filter(
    (pool) => pool.id !== volume.pool_id && pool.protection_domain_id === source?.protection_domain_id,
  );
  return prompt({
    title: `Migrate ${volume.name}`,
    verb: "Migrate",
    text: `The volume moves online, with its snapshots and clones, to another pool of its protection domain. The
      rebalance policy sets the pace.`,
    fields: {
      pool_id: field.choice("To the pool", poolOptions(cluster, pools)),
      allow_unencrypted: field.when(
        (texts) => !!source?.require_encryption && !byId(pools, texts.pool_id)?.require_encryption,
        field.checkbox("Migrate although that pool does not require encryption"),
      ),
    },
    submit: (values) => act(VOLUME, volume.id, "migrate", values),
  });
}

const STEERING = {
  Pause: "The volume stays in use, and what has moved stays where it is.",
  Resume: "The rest is moved.",
  Cancel: "What has moved is moved back.",
};

export const steerMigration = (volume: v1.Volume, verb: keyof typeof STEERING) =>
  confirm(`${verb} the migration of ${volume.name}?`, `${verb} migration`, STEERING[verb], () =>
    act(VOLUME, volume.id, `${verb.toLowerCase()}-migration`),
  );
