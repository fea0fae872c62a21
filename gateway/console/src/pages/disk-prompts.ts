// SPDX-License-Identifier: MIT
import { command, query, rest, type Draft } from "../api";
import { create, creation, editor } from "../attributes";
import * as field from "../fields";
import { prompt } from "../forms";
import { byId, loadCluster, nameOf, type Cluster } from "../model";
import type * as pb from "../proto";
import { DEVICE } from "../resources";
import { confirm, poolOptions } from "./common-prompts";

const FORMAT_WAIT_MS = 45_000;
const POLL_MS = 300;

async function whyFailed(device: pb.Device) {
  const events = (await query({ query: { what: "events" } })).query?.events ?? [];
  const event = events
    .filter((each) => each.code === "DEVICE_FAILED" && each.object === `device:${device.name}`)
    .at(-1);
  return event?.message ?? (device.failure || "Its server could not open it; see that server's log");
}

/** The server formats the disk after the MDM has answered. Returns a note if that has not happened yet. */
async function awaitFormat(cluster: Cluster, id: number, note = "", operation?: string) {
  for (const end = Date.now() + FORMAT_WAIT_MS; !note && Date.now() < end;) {
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    cluster = await loadCluster(cluster).catch(() => cluster);
    const device = byId(cluster.map.devices, id);
    if (!device && operation) {
      // The MDM removes a disk that the API added and its server refused.
      const { state, detail } = await rest<{ state: string; detail: string }>(`operations/${operation}`);
      if (state === "failed") throw new Error(detail);
    }
    if (!device || device.state === "DEVICE_ADDING") continue;
    if (device.state !== "DEVICE_FAILED") return "";
    const why = await whyFailed(device);
    // One that was never opened holds nothing, and would be in the way of the next attempt.
    if (!device.incarnation) await command({ remove: { kind: "KIND_DEVICE", id } });
    throw new Error(why);
  }
  return note || "Its server has not formatted the disk yet";
}

export async function addAndWait(cluster: Cluster, device_add: Draft<pb.CmdDeviceAdd>) {
  const { id, note } = await command({ device_add });
  return await awaitFormat(cluster, id, note);
}

export const addDisk = (cluster: Cluster, sds?: pb.Sds) =>
  creation(DEVICE, {
    title: sds ? `Add a disk to ${sds.name}` : "Add a disk",
    verb: "Add disk",
    text: `The disk is formatted and its contents are lost. Data is then rebalanced onto it. Prefer a stable path
      under /dev/disk/by-id.`,
    styles: {
      sds_id: { field: field.pick("Server", field.named(sds ? [sds] : cluster.map.sdss)) },
      pool_id: {
        field: field.pick("Storage pool", poolOptions(cluster), {
          offered: (id, texts) =>
            byId(cluster.map.pools, id)?.domain === byId(cluster.map.sdss, Number(texts.sds_id))?.domain,
        }),
      },
    },
    send: async (body) => {
      const { id, note, operation_id } = await create<{ operation_id: string }>(DEVICE, body);
      return { note: await awaitFormat(cluster, Number(id), note, operation_id) };
    },
  });

/** A generated name, such as sds1-d2, is not passed on. Until it is drained, the old device is called replaced-ID. */
async function passNameOn(cluster: Cluster, old: pb.Device, path: string) {
  if (old.name.replace(/-d\d+$/, "") === nameOf(cluster, old.sds) && /-d\d+$/.test(old.name)) return;
  const { devices } = (await loadCluster(cluster)).map;
  const added = devices.find((each) => each.id !== old.id && each.sds === old.sds && each.path === path);
  const rename = (id: number, name: string) => command({ rename: { kind: "KIND_DEVICE", id, name } });
  if (!added) return;
  // It may be gone by now. If it keeps its name for another reason, the second command says so.
  await rename(old.id, `replaced-${old.id}`).catch(() => undefined);
  await rename(added.id, old.name);
}

export const replaceDisk = (cluster: Cluster, old: pb.Device) =>
  prompt({
    title: `Replace ${old.name}`,
    verb: "Replace",
    danger: true,
    text: `The disk is ${old.path} in ${nameOf(cluster, old.sds)}${old.serial && `, serial ${old.serial}`}.
      Insert the new one first. It is formatted and added to ${nameOf(cluster, old.pool)}; the old one is removed.`,
    fields: {
      path: field.path("Path of the new disk", { hint: "Prefer a stable path under /dev/disk/by-id." }),
      force: field.checkbox("Overwrite an existing file system or other signature"),
    },
    submit: async (values) => {
      const now = byId((await loadCluster(cluster)).map.devices, old.id);
      const removal = { kind: "KIND_DEVICE", id: old.id } as const;
      if (now?.path === values.path) {
        if (now.state === "DEVICE_UP")
          throw new Error(
            "The old disk still works at this path. Remove it, wait until it is drained, then add a disk.",
          );
        if (now.state !== "DEVICE_FAILED" && !now.out)
          throw new Error(
            "The old disk has not failed, and may hold current data. Bring it or its server back, or remove it first.",
          );
        await command({ remove: { ...removal, force: true } });
      }
      let note = await addAndWait(cluster, { sds: old.sds, pool: old.pool, media: old.media, ...values });
      if (now && now.path !== values.path) {
        if (note) return { note: `${note}. Remove ${old.name} when the new disk is up.` };
        try {
          note = (await command({ remove: removal })).note ?? "";
        } catch (error) {
          return { note: `The new disk is in use, but ${old.name} was not removed: ${(error as Error).message}` };
        }
      }
      await passNameOn(cluster, old, values.path);
      return { note };
    },
  });

function readmission({ out, sideline }: pb.Device) {
  if (out) return "Its server reopens it within a minute, and it is resynchronized.";
  const subject = sideline?.by_server ? "All disks of its server return" : "It returns";
  return `${subject} to full service now. What is still slow is sidelined again.`;
}

export const readmit = (device: pb.Device) =>
  confirm(`Readmit ${device.name}?`, "Readmit", readmission(device), { device_readmit: { device: device.id } });

export const setMedia = ({ id, name }: pb.Device) =>
  editor(DEVICE, id, DEVICE.dialogs.media, { title: `Media type of ${name}` });
