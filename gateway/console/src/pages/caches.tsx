// SPDX-License-Identifier: MIT
import { del } from "../api";
import { create, creation, editor, pathOf, settingsAction } from "../attributes";
import { cacheFailure } from "../cache-failures";
import * as field from "../fields";
import { bytes, plural } from "../format";
import { action, Actions, prompt } from "../forms";
import { type Cluster } from "../model";
import { CACHE, SDS } from "../resources";
import type * as v1 from "../v1";
import { Alert, Badge, Card, Item, Links } from "../widgets";
import { recoveryActions } from "./cache-prompts";
import { checkTypedPath } from "./free-disks";

const MODES = { read: "Read", "write-back": "Write-back" };

export function cacheSummary(stats: v1.CacheStatistics | null) {
  if (!stats) return "No statistics yet";
  return [
    `${bytes(stats.used_bytes)} of ${bytes(stats.capacity_bytes)} used`,
    `${bytes(stats.dirty_bytes)} dirty`,
    stats.hit_percent === null ? "no reads yet" : `${Math.round(stats.hit_percent)}% read hits`,
    ...(stats.kept_bytes ? [`${bytes(stats.kept_bytes)} kept at the last restart`] : []),
    ...(stats.bad_blocks ? [plural(stats.bad_blocks, "bad block")] : []),
  ].join(", ");
}

const addCache = (cluster: Cluster, sds: v1.Sds, devices: v1.Device[]) =>
  creation(CACHE, {
    title: `Add an SSD cache to ${sds.name}`,
    verb: "Add cache",
    text: "The SSD is formatted and split evenly among its devices.",
    fixed: { sds_id: sds.id },
    send: async (body) => {
      await checkTypedPath(cluster, sds.name, body.path, body.force);
      return await create(CACHE, body);
    },
    styles: {
      device_ids: {
        field: field.list(
          "Devices, separated by commas",
          (name) =>
            devices.find((device) => device.name === name)?.id ?? field.fail(`${sds.name} has no device "${name}"`),
          { empty: "All hard disks without a cache" },
        ),
      },
    },
  });

const setMode = ({ id, path }: v1.Cache) => editor(CACHE, id, CACHE.dialogs.mode, { title: `Mode of ${path}` });

const removeCache = ({ id, path }: v1.Cache) =>
  prompt({
    title: `Remove the cache ${path}?`,
    verb: "Remove",
    danger: true,
    operation: "deleteCache",
    text: "Keep the SSD in place until the cache has left this page.",
    fields: {
      force: field.checkbox("Do not wait for devices that are down", {
        hint: "They may be unable to open afterwards.",
      }),
    },
    submit: (values) => del(pathOf(CACHE, id), values),
  });

const setRam = ({ id, name }: v1.Sds) => editor(SDS, id, SDS.dialogs.ram, { title: `RAM read cache of ${name}` });

export function Caches({ cluster, sds }: { cluster: Cluster; sds: v1.Sds }) {
  const devices = cluster.devices.filter((device) => device.sds_id === sds.id);
  const caches = cluster.caches.filter((cache) => cache.sds_id === sds.id);
  const actions = [
    action("RAM cache", "backend", () => setRam(sds)),
    action("Add cache", "backend", () => addCache(cluster, sds, devices)),
  ];
  return (
    <Card title="Caches" aside={<Actions list={actions} />}>
      {!caches.length && !sds.ram_cache_bytes && <p class="muted">No SSD or RAM cache.</p>}
      {!!sds.ram_cache_bytes && (
        <Item title={`RAM, ${bytes(sds.ram_cache_bytes)}`}>
          <span class="muted">{cacheSummary(sds.ram_cache_statistics)}</span>
        </Item>
      )}
      {caches.map((cache) => {
        const list = [
          ...recoveryActions(cacheFailure(cluster, cache.id)),
          !!cache.mode && action("Mode", "backend", () => setMode(cache)),
          settingsAction(CACHE, "backend", { id: cache.id, name: cache.path }),
          action("Remove", "backend", () => removeCache(cache)),
        ];
        return (
          <Item
            key={cache.id}
            title={[cache.path, " ", <Badge key="state" state={cache.state} />]}
            aside={<Actions of={cache.path} list={list} />}
          >
            <p class="muted">
              {cache.mode ? MODES[cache.mode] : "Former"} cache of <Links to="devices" ids={cache.device_ids} />.{" "}
              {cacheSummary(cache.statistics)}.
            </p>
            <Alert message={cache.error} />
          </Item>
        );
      })}
    </Card>
  );
}
