// SPDX-License-Identifier: MIT
import { bytes, capitalize, dateTime } from "../format";
import { displayNames } from "../model";
import { useGet } from "../query";
import { badge, Table, type Column } from "../table";
import type * as v1 from "../v1";
import { Alert } from "../widgets";

/** By the MDM's name for the action, without its qualifier. */
const ACTIONS: Record<string, string> = {
  maintain: "change maintenance of",
  leave: "change removal of",
  map: "map volume",
  map_set: "change mapping",
  map_move: "move mapping",
  unmap: "unmap volume",
  snapshot: "take snapshot",
  revert: "revert volume",
  undelete: "restore or purge volume",
  scrub: "change scrubbing",
  outvoted_discard: "discard outvoted blocks",
  site: "set site of",
  thresholds: "change capacity alerts",
  marking: "change traffic classes",
  acknowledge: "acknowledge alert",
  mdm_change: "change MDMs:",
  access_query: "list",
  access: "",
  security: "",
  sds_fault_set: "change fault set of SDS",
  device_media: "change media type of device",
  migrate: "migrate volume",
  publish: "publish volume",
  unpublish: "unpublish volume",
  target_node: "target node:",
  target_move: "move published volume or host group",
  host_group: "host group:",
  publication: "publication:",
  peer: "peer:",
  drill: "drill:",
  floating_portal: "change floating portal",
  replication: "replication group:",
};
const WORDS: Record<string, string> = { sds: "SDS", sdc: "client", device: "device", mdm: "MDM", none: "system" };
const VERBS = ["add", "create", "set", "delete", "remove", "move", "readmit", "reinstall", "label"];

/** "pool_set" becomes "Change pool", and "remove.sds" "Remove SDS". */
function describe(action: string) {
  const parts = action.split(".").map((part, index) => {
    const words = (index ? part : (ACTIONS[part] ?? part)).split(/[_ ]/).map((word) => WORDS[word] ?? word);
    const last = words.at(-1) ?? "";
    const inverted = words.length > 1 && VERBS.includes(last) && part !== "fault_set" && !(part in ACTIONS);
    return inverted ? [last === "set" ? "change" : last, ...words.slice(0, -1)] : words;
  });
  return capitalize(parts.flat().join(" ").trim().replace(/:$/, ""));
}

/** By the last part of a field's name. */
const FIELDS: Record<string, string> = {
  volume_name: "volume",
  sdc: "client",
  from_sdc: "from client",
  sds: "SDS",
  class_id: "class",
  guid: "GUID",
  ip: "IP",
  pgs: "PGs",
  auto_pgs: "automatic PGs",
};

function explainField(path: string, value: string) {
  const parts = path.split(".").filter((part) => part !== "defs");
  const name = parts.map((part) => FIELDS[part] ?? part.replaceAll("_", " ")).join(" ");
  if (value === "true") return name;
  if (/(^|\.)size$|bytes$/.test(path) && /^\d+$/.test(value) && Number(value) >= 1024)
    return `${name.replace(/ bytes$/, "")}: ${bytes(Number(value))}`;
  return `${name}: ${value.replace(/^TOGGLE_(ON|OFF)$/, (_, state: string) => state.toLowerCase())}`;
}

/** "defs.volume=db read_only=true" becomes "volume: db, read only". The record itself is the tooltip. */
function explain(detail: string) {
  const [before = "", ...rest] = displayNames(detail).split(/(?:^| )([a-z][\w.]*)=/);
  const fields = rest.flatMap((path, index) => (index % 2 ? [] : explainField(path, rest[index + 1] ?? "")));
  // A command can have an object's id and its name.
  return [before, ...fields.filter((each, index) => each !== fields[index - 1])].filter(Boolean).join(", ");
}

const COLUMNS: Column<v1.AuditRecord & { index: number }>[] = [
  { title: "Time", value: (record) => record.index, render: (record) => dateTime(record.time_unix_ms), class: "muted" },
  { title: "Actor", value: (record) => record.actor, class: "wrap" },
  { title: "Source", value: (record) => record.source + (record.via ? ` via ${record.via}` : ""), class: "wrap" },
  {
    title: "Action",
    value: (record) => `${describe(record.action)} ${record.action}`,
    render: (record) => <span title={record.action}>{describe(record.action)}</span>,
    class: "wrap",
  },
  badge("Result", (record) => (record.denied ? "denied" : "done")),
  {
    title: "Detail",
    value: (record) => `${explain(record.detail)} ${displayNames(record.detail)}`,
    render: (record) => <span title={record.detail}>{explain(record.detail)}</span>,
    class: "prose",
  },
];

export function Audit() {
  const { data, error } = useGet<v1.RecentAuditRecords>("audit-records/recent", { limit: 1000 });
  const rows = data?.items.map((record, index) => ({ ...record, index }));
  return (
    <>
      <Alert message={error} />
      {(rows ?? !error) && (
        <Table noun="records" rows={rows} columns={COLUMNS} rowKey={({ index }) => index} descending />
      )}
    </>
  );
}
