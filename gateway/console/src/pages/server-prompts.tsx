// SPDX-License-Identifier: MIT
import { command } from "../api";
import * as field from "../fields";
import { prompt } from "../forms";
import { byId, type Cluster, type Named } from "../model";
import type * as pb from "../proto";
import { confirm, domainChoice } from "./common-prompts";
import { enrolment } from "./tokens";

const SDS_PORT = 7072;

const faultSets = (sets: pb.FaultSet[]): field.Option<number>[] => [
  [0, "None: the server is its own fault unit"],
  ...field.named(sets),
];

export const addServer = (cluster: Cluster) =>
  prompt({
    title: "Add a server",
    verb: "Add server",
    text: "Install and start `ashlar-sds` on the server; it waits until it has been added. Then add its disks.",
    fields: {
      name: field.name(),
      control_address: field.address("Address", SDS_PORT, "Its --advertise or --listen address, as IP[:PORT]."),
      domain: domainChoice(cluster),
      fault_set: field.choice("Fault set", faultSets(cluster.map.fault_sets), {
        offered: (id, texts) => !id || byId(cluster.map.fault_sets, id)?.domain === Number(texts.domain),
      }),
    },
    submit: async (sds_add) => {
      const { id } = await command({ sds_add });
      location.hash = `servers/${id}`;
      return await enrolment(cluster, "sds", sds_add.name);
    },
  });

export const addFaultSet = (cluster: Cluster) =>
  prompt({
    title: "Add a fault set",
    verb: "Add fault set",
    text: "Servers that can fail together, such as a rack. No two replicas are placed in one fault set.",
    fields: { name: field.name(), domain: domainChoice(cluster), site: field.name("Site", { empty: "None" }) },
    submit: (fault_set_add) => command({ fault_set_add }),
  });

export const addDomain = () =>
  prompt({
    title: "Add a protection domain",
    verb: "Add domain",
    text: "A group of servers that protect each other's data. A pool belongs to one domain.",
    fields: { name: field.name() },
    submit: (domain_add) => command({ domain_add }),
  });

export const setFaultSet = (cluster: Cluster, sds: pb.Sds) =>
  prompt({
    title: `Fault set of ${sds.name}`,
    verb: "Save",
    edits: true,
    text: "If the server mirrors data of the new fault set, it must be in maintenance. Those replicas are rebuilt.",
    fields: {
      fault_set: field.choice(
        "Fault set",
        faultSets(cluster.map.fault_sets.filter((set) => set.domain === sds.domain)),
        {
          current: sds.fault_set,
        },
      ),
    },
    submit: (values) => command({ sds_fault_set: { sds: sds.id, ...values } }),
  });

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
