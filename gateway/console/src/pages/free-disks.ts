// SPDX-License-Identifier: MIT
// Lets a dialog offer the disks that agents report as free, instead of a typed path.
import { getAll, send } from "../api";
import * as field from "../fields";
import { bytes } from "../format";
import { displayName, hasFeature, type Cluster } from "../model";
import type * as v1 from "../v1";
import { MEDIA } from "./common-prompts";

const OTHER = "other";

export const freeDisks = async (cluster: Cluster) =>
  hasFeature(cluster, "agents") ? await getAll<v1.Disk>("disks", { addable: true }) : [];

const describe = ({ name, serial, size_bytes, media }: v1.Disk) =>
  `${name}: ${serial ?? "no serial number"}, ${bytes(size_bytes)} ${MEDIA[media]}`;

/** Its value is the id of one of the disks, unless the operator wants to type a path. */
export const diskChoice = (label: string, disks: v1.Disk[], offered?: (disk: v1.Disk, texts: field.Texts) => boolean) =>
  field.pick<string>(
    label,
    [...disks.map((disk): field.Option<string> => [disk.id, describe(disk)]), [OTHER, "Another, by its path"]],
    { offered: (id, texts) => disks.every((disk) => disk.id !== id || (offered?.(disk, texts) ?? true)) },
  );

/** Whether the `diskChoice` with this key is hidden, or leaves the disk to a path. */
export const typesPath = (key: string) => (texts: field.Texts) => (texts[key] ?? OTHER) === OTHER;

/** A report may be old, so the agents read their disks again. Returns `disks`. */
export async function checkStillFree(disks: v1.Disk[]) {
  if (!disks.length) return disks;
  await send("disks/actions/inspect", {});
  const now = await getAll<v1.Disk>("disks");
  for (const { id, name } of disks) {
    const disk = now.find((each) => each.id === id);
    if (!disk?.addable) throw new Error(`Disk ${name} is no longer free: ${disk?.use ?? "it was removed"}`);
  }
  return disks;
}

/** The API formats a typed path with unrecognized data, so a dialog has the operator confirm that first. */
export async function checkTypedPath(cluster: Cluster, sds: string | undefined, path: unknown, force: unknown) {
  if (force || typeof path !== "string" || !hasFeature(cluster, "agents")) return;
  const agent = (await getAll<v1.Agent>("agents")).find(({ sds_name }) => displayName(sds_name ?? "") === sds);
  if (!agent) return;
  // Only the agent can follow links. While it is down, the names in its last report must do.
  const located =
    agent.state === "connected" &&
    ((await send("disks/actions/locate", { server: agent.name, path })) as v1.DisksLocateResult);
  const disk = (await getAll<v1.Disk>("disks")).find(
    (each) =>
      each.server === agent.name &&
      (located ? each.name === located.name : [each.path, `/dev/${each.name}`, ...each.aliases].includes(path)),
  );
  if (disk && !disk.excluded && ["not-blank", "failing", "bad-sectors"].includes(disk.reason ?? ""))
    throw new Error(`Disk ${disk.name} ${disk.use}. To format it anyway, tick the box that overwrites it.`);
}
