// SPDX-License-Identifier: MIT
import type { ComponentChildren } from "preact";
import { change, restChange } from "../api";
import { creation, settingsAction } from "../attributes";
import * as field from "../fields";
import { action, Actions, prompt } from "../forms";
import { byId, type Cluster } from "../model";
import type * as pb from "../proto";
import { MDM } from "../resources";
import { Badge, Card, Item } from "../widgets";
import { labelOf, rename, setSite } from "./common-prompts";

const ROLES: field.Option<pb.MdmRole>[] = [
  ["MDM_MANAGER", "Manager"],
  ["MDM_TIE_BREAKER", "Tie-breaker"],
];

const addMdm = (old?: pb.MdmStatus) =>
  creation(MDM, {
    title: old ? `Replace ${old.name}` : "Add an MDM",
    verb: old ? "Replace" : "Add MDM",
    text: `Start \`ashlar-mdm\` on the new host first, with an empty state directory and, in a secured cluster, a join
      token. Afterwards update the list of MDM addresses on your hosts.`,
    styles: {
      role: {
        initial: old?.role === "MDM_TIE_BREAKER" ? "tie-breaker" : undefined,
        choices: { "tie-breaker": "Tie-breaker" },
      },
      client_address: { field: field.address("Client address", 6611) },
      raft_address: { field: field.address("Raft address", 9011) },
    },
    send: (member) =>
      restChange("POST", "mdms/actions/switch", { add: [member], remove_ids: old ? [String(old.id)] : [] }),
  });

const removeMdm = ({ name }: pb.MdmStatus) =>
  prompt({
    title: `Remove ${name}?`,
    verb: "Remove",
    danger: true,
    text: "Keep it running until it has left this page. Two MDMs tolerate no failure, and four only one.",
    fields: { confirmation: field.confirmation("MDM", name) },
    submit: () => change({ mdm_change: { op: "switch", remove: [name] } }),
  });

const makeLeader = ({ name }: pb.MdmStatus) =>
  prompt({
    title: `Make ${name} the leader?`,
    verb: "Make leader",
    text: "I/O is not affected.",
    submit: () => change({ mdm_change: { op: "transfer", member: { name } } }),
  });

export function Mdms({ cluster, children }: { cluster: Cluster; children?: ComponentChildren }) {
  const { outage } = cluster;
  return (
    <Card title="MDMs" aside={!outage && <Actions list={[action("Add MDM", "administer", () => addMdm())]} />}>
      {children}
      <div class="grid">
        {cluster.status.mdms.map((mdm) => {
          const probe = byId(outage?.mdms ?? [], mdm.id);
          const state = probe?.state ?? (mdm.reachable ? mdm.state : "down");
          const canLead = mdm.role === "MDM_MANAGER" && mdm.reachable && state !== "leader";
          const list = [
            canLead && action("Make leader", "backend", () => makeLeader(mdm)),
            action("Site", "backend", () => setSite(MDM, mdm)),
            action("Rename", "administer", () => rename(MDM, mdm)),
            settingsAction(MDM, "backend", mdm),
            action("Replace", "administer", () => addMdm(mdm)),
            action("Remove", "administer", () => removeMdm(mdm)),
          ];
          return (
            <Item key={mdm.id} title={mdm.name} aside={<Badge state={state} />}>
              <span class="muted">
                {[labelOf(ROLES, mdm.role), mdm.client_address, mdm.site, (probe ?? mdm).why.replace(/.*: /, "")]
                  .filter(Boolean)
                  .join(" · ")}
              </span>
              <div class="row">{!outage && <Actions of={mdm.name} list={list} />}</div>
            </Item>
          );
        })}
      </div>
    </Card>
  );
}
