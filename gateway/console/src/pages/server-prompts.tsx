// SPDX-License-Identifier: MIT
import { command } from "../api";
import { create, creation, editor } from "../attributes";
import * as field from "../fields";
import { prompt } from "../forms";
import { byId, type Cluster, type Named } from "../model";
import type * as pb from "../proto";
import { DOMAIN, FAULT_SET, SDS } from "../resources";
import { confirm, domainChoice } from "./common-prompts";
import { enrolment } from "./tokens";

const SDS_PORT = 7072;

const faultSets = (sets: pb.FaultSet[]): field.Option<number>[] => [
  [0, "None: the server is its own fault unit"],
  ...field.named(sets),
];

export const addServer = (cluster: Cluster) =>
  creation(SDS, {
    title: "Add a server",
    verb: "Add server",
    text: "Install and start `ashlar-sds` on the server; it waits until it has been added. Then add its disks.",
    styles: {
      address: { field: field.address("Address", SDS_PORT, "Its --advertise or --listen address, as IP[:PORT].") },
      protection_domain_id: domainChoice(cluster),
      fault_set_id: {
        field: field.choice("Fault set", faultSets(cluster.map.fault_sets), {
          offered: (id, texts) =>
            !id || byId(cluster.map.fault_sets, id)?.domain === Number(texts.protection_domain_id),
        }),
      },
    },
    send: async (body) => {
      const { id } = await create(SDS, body);
      location.hash = `servers/${id}`;
      return await enrolment(cluster, "sds", body.name as string);
    },
  });

export const addFaultSet = (cluster: Cluster) =>
  creation(FAULT_SET, {
    title: "Add a fault set",
    verb: "Add fault set",
    text: "Servers that can fail together, such as a rack. No two replicas are placed in one fault set.",
    styles: { protection_domain_id: domainChoice(cluster) },
  });

export const addDomain = () =>
  creation(DOMAIN, {
    title: "Add a protection domain",
    verb: "Add domain",
    text: "A group of servers that protect each other's data. A pool belongs to one domain.",
  });

export function setFaultSet(cluster: Cluster, sds: pb.Sds) {
  const sets = faultSets(cluster.map.fault_sets.filter((set) => set.domain === sds.domain));
  return editor(SDS, sds.id, SDS.dialogs.faultSet, {
    title: `Fault set of ${sds.name}`,
    text: "If the server mirrors data of the new fault set, it must be in maintenance. Those replicas are rebuilt.",
    styles: { fault_set_id: { field: field.choice("Fault set", sets, { current: sds.fault_set }) } },
  });
}

export const enterMaintenance = (kind: pb.Kind, { id, name }: Named) =>
  prompt({
    title: `Put ${name} into maintenance?`,
    verb: "Enter maintenance",
    danger: true,
    text: "Stop a server only after its state has changed from Draining to Maintenance.",
    fields: {
      mode: field.choice<pb.Maintenance>("Mode", [
        ["MAINTENANCE_INSTANT", "Instant: its data has a replica less meanwhile"],
        ["MAINTENANCE_PROTECTED", "Protected: build an extra replica first"],
      ]),
      force: field.checkbox("Force", {
        hint: "Needed if another fault unit is in maintenance, or the other replicas have bad blocks.",
      }),
    },
    submit: (values) => command({ maintain: { kind, id, ...values } }),
  });

export const exitMaintenance = (kind: pb.Kind, { id, name }: Named) =>
  confirm(`Return ${name} to service?`, "Exit maintenance", "Changes made meanwhile will be resynchronized.", {
    maintain: { kind, id },
  });
