// SPDX-License-Identifier: MIT
// Reads and uploads the output of deploy/make-release. The servers verify it; these checks only catch mistakes.
import { fail } from "./fields";
import { bytes } from "./format";
import type { Progress } from "./forms";
import { PART_BYTES, sendPart } from "./parts";

const MANIFEST_MAX_BYTES = 4096;

export interface Release {
  version: string;
  /** By the API's names for them. */
  files: [kind: string, file: File][];
}

/** `formats` are the package formats that the hosts use. Clients whose format is not among the files are left out. */
export async function readRelease(chosen: File[], formats: string[], ofServers: string[]): Promise<Release> {
  const named = (name: string) => chosen.find((file) => file.name === name) ?? fail(`Also choose ${name}`);
  const manifest = named("MANIFEST");
  const text = await manifest.slice(0, MANIFEST_MAX_BYTES).text();
  const version = /^version (\S+)$/m.exec(text)?.[1];
  if (!text.startsWith("ashlar-release 1\n") || !version) fail("MANIFEST is not that of an Ashlar release");
  const files: Release["files"] = [
    ["manifest", manifest],
    ["signature", named("MANIFEST.sig")],
  ];
  for (const format of formats) {
    const [, size, name] = new RegExp(`^package ${format} (\\d+) \\S+ (.+)$`, "m").exec(text) ?? [];
    if (!ofServers.includes(format) && !chosen.some((each) => each.name === name)) continue;
    const file = name ? named(name) : fail(`The release has no .${format} package, which a server needs`);
    if (file.size !== Number(size)) fail(`${name} differs from the package that was signed`);
    files.push([format, file]);
  }
  return { version, files };
}

/** After a change of MDM leader, the agents are not ready for a moment. */
const TRANSIENT = ["unavailable", "wrong_state"];

export async function upload({ files }: Release, report: (progress: Progress) => void) {
  const total = files.reduce((sum, [, { size }]) => sum + size, 0);
  let done = 0;
  for (const [kind, file] of files)
    for (let offset = 0; offset < file.size; offset += PART_BYTES) {
      const part = file.slice(offset, offset + PART_BYTES);
      report({ text: `Uploaded ${bytes(done)} of ${bytes(total)}`, done, total });
      await sendPart("agents/actions/upload-release", { file: kind, offset }, part, TRANSIENT);
      done += part.size;
    }
}
