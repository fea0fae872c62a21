// SPDX-License-Identifier: MIT
import { refresh, send } from "../api";
import * as field from "../fields";
import { bytes } from "../format";
import { action, prompt, type Progress } from "../forms";
import { hasFeature, type Cluster } from "../model";
import { PART_BYTES, sendPart } from "../parts";
import { poolOptions } from "./common-prompts";

const imageField = (): field.Field<File> => ({
  ...field.files("Disk image", "A raw, uncompressed disk.", ([file]) => {
    if (!file) field.fail("Choose a file");
    if (!file.size) field.fail("The file is empty");
    return Promise.resolve({ value: file, preview: bytes(file.size) });
  }),
  single: true,
});

async function upload(file: File, values: object, report: (progress: Progress) => void) {
  const total = file.size;
  const begun = await send("volumes/actions/import", { ...values, size_bytes: total, file_name: file.name });
  const { import_id } = begun as { import_id: string };
  let outcome: { note?: string } = {};
  for (let offset = 0; offset < total; offset += PART_BYTES) {
    const part = file.slice(offset, offset + PART_BYTES);
    report({ text: `Uploaded ${bytes(offset)} of ${bytes(total)}`, done: offset, total });
    outcome = await sendPart("volumes/actions/upload", { import_id, offset }, part, ["unavailable"]);
  }
  return outcome;
}

const importImage = (cluster: Cluster) =>
  prompt({
    title: "Import a disk image",
    verb: "Import",
    text:
      "Keep this page open during the upload. The volume appears only once it is complete. " +
      "For qcow2, VMDK and other formats, use `ashlar volume import`.",
    fields: {
      file: imageField(),
      name: field.name("Name of the new volume"),
      pool_id: field.choice("Pool", poolOptions(cluster)),
      password: field.onlyIf(cluster.session.kind !== "gateway-user", {
        ...field.password("Your password"),
        hint: "The gateway needs it to write the data on your behalf.",
      }),
    },
    submit: ({ file, ...values }, _, report) => upload(file, values, report).finally(refresh),
  });

export const importAction = (cluster: Cluster) =>
  hasFeature(cluster, "imports") && action("Import image", "operatorFrontend", () => importImage(cluster));
