// SPDX-License-Identifier: MIT
import { del, get, getAll, post } from "../api";
import { act, create, creation, editor, pathOf, update, type Values } from "../attributes";
import * as field from "../fields";
import { action, prompt } from "../forms";
import { byId, hasFeature, nameOf, type Cluster, type Id } from "../model";
import { DEVICE } from "../resources";
import type * as v1 from "../v1";
import { confirm, poolOptions } from "./common-prompts";
import { checkStillFree, checkTypedPath, diskChoice, freeDisks, typesPath } from "./free-disks";

const FORMAT_WAIT_MS = 45_000;
const POLL_MS = 300;
const isTyped = typesPath("disk");

/** One that was never opened holds nothing, and would be in the way of the next attempt. */
async function failIfUnused(id: Id) {
  const device = await get<v1.Device>(pathOf(DEVICE, id)).catch(() => undefined);
  if (device?.base_state !== "failed" || device.detected_media) return;
  await del(pathOf(DEVICE, id));
  throw new Error(device.failure ?? "Its SDS could not open it; see the events");
}

/** The SDS formats the disk after the MDM has answered. Returns a note if that has not happened yet. */
export async function addAndWait(body: Values) {
  const { id, note, operation_id } = await create<{ operation_id: string }>(DEVICE, body);
  for (const end = Date.now() + FORMAT_WAIT_MS; !note && Date.now() < end;) {
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    const operation = await get<v1.Operation>(`operations/${operation_id}`).catch(() => undefined);
    if (operation?.state === "succeeded") return "";
    if (operation?.state !== "failed") continue;
    await failIfUnused(id);
    throw new Error(operation.detail ?? "The device was not added");
  }
  return note ?? "Its SDS has not formatted the disk yet";
}

export const addDevice = (cluster: Cluster, sds?: v1.Sds) =>
  creation(DEVICE, {
    title: sds ? `Add a device to ${sds.name}` : "Add a device",
    verb: "Add device",
    text: `The disk is formatted and its contents are lost. Data is then rebalanced onto it. Prefer a stable path
      under /dev/disk/by-id.`,
    styles: {
      sds_id: { field: field.pick("SDS", field.named(sds ? [sds] : cluster.sdss)) },
      pool_id: {
        field: field.pick("Pool", poolOptions(cluster), {
          offered: (id, texts) =>
            byId(cluster.pools, id)?.protection_domain_id === byId(cluster.sdss, texts.sds_id)?.protection_domain_id,
        }),
      },
    },
    send: async (body) => {
      await checkTypedPath(cluster, nameOf(cluster, body.sds_id as Id), body.path, body.force);
      return { note: await addAndWait(body) };
    },
  });

/** A generated name, such as sds1-d2, is not passed on. Until it is drained, the old device is called replaced-ID. */
async function passNameOn(cluster: Cluster, old: v1.Device, path: string) {
  if (old.name.replace(/-d\d+$/, "") === nameOf(cluster, old.sds_id) && /-d\d+$/.test(old.name)) return;
  const devices = await getAll<v1.Device>(DEVICE.plural, { sds_id: old.sds_id });
  const added = devices.find((each) => each.id !== old.id && each.path === path);
  const rename = (id: Id, name: string) => update(DEVICE, id, { name });
  if (!added) return;
  // It may be gone by now. If it keeps its name for another reason, the second request says so.
  await rename(old.id, `replaced-${old.id}`).catch(() => undefined);
  await rename(added.id, old.name);
}

/** The dialog closes when only the last step is left, which is the drain. */
async function replaceAsOperation(old: v1.Device, body: Values) {
  const { id } = await post<v1.ClusterOperation>(`${pathOf(DEVICE, old.id)}/actions/replace`, body);
  for (const end = Date.now() + FORMAT_WAIT_MS; Date.now() < end;) {
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    const now = await get<v1.ClusterOperation>(`cluster-operations/${id}`).catch(() => undefined);
    if (now?.reason) throw new Error(now.reason);
    if (now?.state === "succeeded") return {};
    if (now && body.path !== old.path && now.steps_done === now.step_count - 1)
      return { note: `Keep the old disk until operation ${id} has drained it.` };
  }
  return { note: `Its SDS has not formatted the disk yet. Operation ${id} continues.` };
}

export const replaceDevice = async (cluster: Cluster, old: v1.Device) =>
  replacement(
    cluster,
    old,
    (await freeDisks(cluster)).filter(({ sds_name }) => sds_name === nameOf(cluster, old.sds_id)),
  );

/** For wherever a device is listed. */
export const replaceIfFailing = (cluster: Cluster, device?: v1.Device, label = "Replace") =>
  !!device?.disk_warning &&
  device.state !== "removing" &&
  action(label, "backend", () => replaceDevice(cluster, device), { primary: true });

const replacement = (cluster: Cluster, old: v1.Device, free: v1.Disk[]) =>
  prompt({
    title: `Replace ${old.name}`,
    verb: "Replace",
    danger: true,
    operation: "replaceDevice",
    text: `The disk is ${old.path} in ${nameOf(cluster, old.sds_id)}${old.serial ? `, serial ${old.serial}` : ""}.
      Insert the new one first. It is formatted and added to ${nameOf(cluster, old.pool_id)}; the old one is removed.`,
    fields: {
      disk: field.onlyIf(free.length > 0, diskChoice("New disk", free)),
      path: field.when(
        isTyped,
        field.path("Path of the new disk", { hint: "Prefer a stable path under /dev/disk/by-id." }),
      ),
      force: field.when(isTyped, field.checkbox("Overwrite an existing file system or other signature")),
    },
    submit: async ({ disk, path, force }) => {
      const [chosen] = await checkStillFree(free.filter(({ id }) => id === disk));
      await checkTypedPath(cluster, nameOf(cluster, old.sds_id), path, force);
      const values = { path: chosen?.path ?? path ?? "", force };
      if (hasFeature(cluster, "servers")) return await replaceAsOperation(old, values);
      const now = byId(await getAll<v1.Device>(DEVICE.plural, { sds_id: old.sds_id }), old.id);
      if (now?.path === values.path) {
        if (now.base_state === "up")
          throw new Error(
            "The old device still works at this path. Remove it, wait until it is drained, then add a device.",
          );
        if (now.base_state !== "failed" && !now.eviction)
          throw new Error(
            "The old device has not failed, and may hold current data. Bring it or its SDS back, or remove it first.",
          );
        await del(pathOf(DEVICE, old.id), { force: true });
      }
      let note = await addAndWait({ sds_id: old.sds_id, pool_id: old.pool_id, media: old.media, ...values });
      if (now && now.path !== values.path) {
        if (note) return { note: `${note}. Remove ${old.name} when the new device is up.` };
        try {
          note = (await del(pathOf(DEVICE, old.id))).note ?? "";
        } catch (error) {
          return { note: `The new device is in use, but ${old.name} was not removed: ${(error as Error).message}` };
        }
      }
      await passNameOn(cluster, old, values.path);
      return { note };
    },
  });

function readmission({ eviction, sideline_cause }: v1.Device) {
  if (eviction) return "Its SDS reopens it within a minute, and it is resynchronized.";
  const subject = sideline_cause === "sds" ? "All devices of its SDS return" : "It returns";
  return `${subject} to full service now. What is still slow is sidelined again.`;
}

export const readmit = (device: v1.Device) =>
  confirm(`Readmit ${device.name}?`, "Readmit", readmission(device), () => act(DEVICE, device.id, "readmit"));

export const setMedia = ({ id, name }: v1.Device) =>
  editor(DEVICE, id, DEVICE.dialogs.media, { title: `Media type of ${name}` });
