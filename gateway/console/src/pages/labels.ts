// SPDX-License-Identifier: MIT
// The labels of a volume or snapshot.
import { command } from "../api";
import * as field from "../fields";
import { prompt } from "../forms";
import type * as pb from "../proto";

type Label = Pick<pb.VolumeLabel, "key" | "value">;

const pairs = ({ labels }: pb.Volume) => labels.map(({ key, value }) => `${key}=${value}`);

export const labelText = (volume: pb.Volume) => pairs(volume).join(", ");

function parseLabels(text: string): Label[] {
  const lines = text.split("\n").filter((line) => line.trim());
  const labels = lines.map((line) => {
    const at = line.indexOf("=");
    return at > 0
      ? { key: line.slice(0, at).trim(), value: line.slice(at + 1).trim() }
      : field.fail(`"${line}" is not KEY=VALUE`);
  });
  const twice = labels.find(({ key }, index) => labels.findIndex((other) => other.key === key) < index);
  return twice ? field.fail(`${twice.key} is given twice`) : labels;
}

/** Sends only the differences, so that labels which a program sets meanwhile survive. */
export const editLabels = (volume: pb.Volume) =>
  prompt({
    title: `Labels of ${volume.name}`,
    verb: "Save",
    text: "Ashlar only stores labels. Programs that manage this volume may depend on theirs.",
    fields: {
      labels: {
        label: "Labels",
        control: "area",
        initial: pairs(volume).join("\n"),
        hint: "One KEY=VALUE on each line.",
        parse: (text) => ({ value: parseLabels(text) }),
      } satisfies field.Field<Label[]>,
    },
    submit: async ({ labels }) => {
      const before = new Map(volume.labels.map(({ key, value }) => [key, value.trim()]));
      const set = labels.filter(({ key, value }) => before.get(key) !== value);
      const remove = [...before.keys()].filter((key) => !labels.some((label) => label.key === key));
      if (set.length || remove.length) await command({ volume_label: { volume: volume.id, set, remove } });
    },
  });
