// SPDX-License-Identifier: MIT
import type { ComponentChildren } from "preact";
import { del, post } from "../api";
import { act, creation, pathOf, settingsAction } from "../attributes";
import * as field from "../fields";
import { action, Actions, prompt } from "../forms";
import { isOpen, probeOf, type Cluster } from "../model";
import { MDM } from "../resources";
import type * as v1 from "../v1";
import { Badge, Card, Item } from "../widgets";
import { rename, setSite } from "./common-prompts";

const ROLES = { manager: "Manager", "tie-breaker": "Tie-breaker" };

const addMdm = (old?: v1.Mdm) =>
  creation(MDM, {
    title: old ? `Replace ${old.name}` : "Add an MDM",
    verb: old ? "Replace" : "Add MDM",
    text: `Start \`ashlar-mdm\` on the new server first, with an empty state directory and, in a secured cluster, a join
      token. Afterwards update the list of MDM addresses on your servers and clients.`,
    styles: {
      role: {
        initial: old?.role === "tie-breaker" ? "tie-breaker" : undefined,
        choices: { "tie-breaker": "Tie-breaker" },
      },
      client_address: { field: field.address("Client address", 6611) },
      raft_address: { field: field.address("Raft address", 9011) },
    },
    send: (member) => post("mdms/actions/switch", { add: [member], remove_ids: old ? [old.id] : [] }),
  });

const removeMdm = ({ id, name }: v1.Mdm) =>
  prompt({
    title: `Remove ${name}?`,
    verb: "Remove",
    danger: true,
    operation: "deleteMdm",
    text: "Keep it running until it has left this page. Two MDMs tolerate no failure, and four only one.",
    fields: { confirmation: field.confirmation("MDM", name) },
    submit: () => del(pathOf(MDM, id)),
  });

const makeLeader = ({ id, name }: v1.Mdm) =>
  prompt({
    title: `Make ${name} the leader?`,
    verb: "Make leader",
    text: "I/O is not affected.",
    submit: () => act(MDM, id, "transfer-leadership"),
  });

const DOWNLOAD_MS = 60_000;

function download(name: string, base64: string) {
  const text = atob(base64);
  const data = new Uint8Array(text.length).map((_, index) => text.charCodeAt(index));
  const href = URL.createObjectURL(new Blob([data], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MS);
}

const backUp = (cluster: Cluster) =>
  prompt({
    title: "Back up the MDMs",
    verb: "Download",
    text: `The file has the cluster's configuration, but no volume data.${
      isOpen(cluster) ? "" : " It contains the cluster's keys, so keep it secret. The audit log records the download."
    }`,
    submit: async () => {
      const { data, map_version } = await post<{ data: string; map_version: number }>("mdms/actions/back-up");
      const name = `${cluster.name}-${map_version}.mdm`;
      download(name, data);
      return { result: <p>Check that your browser has saved {name}, and keep it outside the cluster.</p> };
    },
  });

export function Mdms({ cluster, children }: { cluster: Cluster; children?: ComponentChildren }) {
  const { outage } = cluster;
  const actions = [
    action("Back up", "superuser", () => backUp(cluster)),
    action("Add MDM", "administer", () => addMdm()),
  ];
  return (
    <Card title="MDMs" aside={!outage && <Actions list={actions} />}>
      {children}
      <div class="mdms">
        {cluster.mdms.map((mdm) => {
          const probe = probeOf(cluster, mdm.id);
          const state = probe?.state ?? (mdm.reachable ? mdm.state : null) ?? "down";
          const canLead = mdm.role === "manager" && !!mdm.reachable && state !== "leader";
          const list = [
            canLead && action("Make leader", "backend", () => makeLeader(mdm)),
            action("Site", "backend", () => setSite(MDM, mdm)),
            action("Rename", "administer", () => rename(MDM, mdm)),
            settingsAction(MDM, "backend", mdm),
            action("Replace", "administer", () => addMdm(mdm)),
            action("Remove", "administer", () => removeMdm(mdm)),
          ];
          return (
            <Item
              key={mdm.id}
              title={[mdm.name, " ", <Badge key="state" state={state} />]}
              aside={!outage && <Actions of={mdm.name} list={list} />}
            >
              <span class="muted">
                {[
                  ROLES[mdm.role],
                  mdm.client_address,
                  mdm.site,
                  (probe ? probe.error : mdm.join_blocked_by)?.replace(/.*: /, ""),
                ]
                  .filter(Boolean)
                  .join(" · ")}
              </span>
            </Item>
          );
        })}
      </div>
    </Card>
  );
}
