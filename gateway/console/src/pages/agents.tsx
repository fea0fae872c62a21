// SPDX-License-Identifier: MIT
// Servers with an agent, and their disks. A cluster without agents shows neither.
import { getAll, post } from "../api";
import * as field from "../fields";
import { bytes } from "../format";
import { action, prompt } from "../forms";
import { byId, hasFeature, may, type Cluster } from "../model";
import { useLeader } from "../query";
import { badge, controls, figure, numeric, Table, text, type Column } from "../table";
import type * as v1 from "../v1";
import { Badge, Copyable, Link, Message } from "../widgets";
import { confirm, domainChoice, MEDIA, poolOptions } from "./common-prompts";
import { replaceDevice } from "./device-prompts";
import { faultSetChoice } from "./server-prompts";
import { mint } from "./tokens";

function useReported<T>(cluster: Cluster, collection: string) {
  const known = hasFeature(cluster, "agents");
  return useLeader([collection, known], () => (known ? getAll<T>(collection) : Promise.resolve([]))).data ?? [];
}

const invite = () =>
  prompt({
    title: "Add servers",
    verb: "Create token",
    text: "Install the package on each server, and join it with this token. Then accept it here.",
    fields: { uses_left: field.number("Number of servers", { initial: 1, min: 1 }) },
    submit: (values) => mint({ kind: "server", ...values }),
  });

const accept = (cluster: Cluster, { id, name, fingerprint, adopted }: v1.Agent) =>
  prompt({
    title: `Accept ${name}?`,
    verb: "Accept",
    text: (
      <>
        <p>
          <Message text="Accept it only if `ashlar join` printed this fingerprint on the server." />
        </p>
        <Copyable label="Fingerprint" text={fingerprint} />
      </>
    ),
    fields: {
      protection_domain_id: field.onlyIf(!adopted, domainChoice(cluster).field),
      fault_set_id: field.onlyIf(!adopted, faultSetChoice(cluster)),
      mdm: field.onlyIf(
        !adopted && may(cluster, "superuser"),
        field.checkbox("The quorum may grow onto it", {
          initial: true,
          hint: "An MDM has full control of the cluster.",
        }),
      ),
    },
    submit: ({ mdm, protection_domain_id, fault_set_id }) =>
      post(`agents/${id}/actions/${mdm ? "accept" : "accept-without-mdm"}`, {
        fingerprint,
        protection_domain_id,
        fault_set_id: fault_set_id || undefined,
      }),
  });

const forget = ({ id, name, state }: v1.Agent) =>
  confirm(
    `Forget ${name}?`,
    "Forget",
    state === "pending" ? "It is rejected." : "Its agent is revoked. Its daemons stay in the cluster.",
    () => post(`agents/${id}/actions/forget`),
    true,
  );

function AgentState({ agent }: { agent: v1.Agent }) {
  return (
    <>
      <Badge state={agent.state} /> {agent.setting_up && <Badge state="joining" />}
      {agent.problem && (
        <div class="muted">
          <Message text={agent.problem} />
        </div>
      )}
    </>
  );
}

export function Agents({ cluster }: { cluster: Cluster }) {
  const agents = useReported<v1.Agent>(cluster, "agents");
  const columns: Column<v1.Agent>[] = [
    text("Name", ({ name }) => name, "wrap"),
    { title: "State", value: ({ state }) => state, render: (agent) => <AgentState agent={agent} />, class: "wrap" },
    text("Address", ({ address }) => address, "wrap"),
    text("Roles", ({ roles }) => roles.join(", "), "wrap"),
    text("Installed", (agent) => agent.installed_version ?? "–"),
    text("Needs a restart", (agent) => agent.needs_restart.join(", ") || "–", "wrap"),
    controls(
      ({ name }) => name,
      (agent) => [
        agent.state === "pending" && action("Accept", "secure", () => accept(cluster, agent), { primary: true }),
        action("Forget", "secure", () => forget(agent)),
      ],
    ),
  ];
  return agents.length ? (
    <Table
      title="Agents"
      noun="agents"
      rows={agents}
      columns={columns}
      rowKey={({ id }) => id}
      actions={[action("Add servers", "secure", invite)]}
    />
  ) : null;
}

const nameOfDisk = ({ name, server }: v1.Disk) => `${name} of ${server}`;

const format = (cluster: Cluster, disk: v1.Disk) =>
  prompt({
    title: `Add ${nameOfDisk(disk)}`,
    verb: "Format and add",
    text: `It has ${bytes(disk.size_bytes)} and the serial number ${disk.serial}, and must still be blank.`,
    fields: { pool_id: field.pick("Pool", poolOptions(cluster)) },
    submit: async (values) => void (await post(`disks/${disk.id}/actions/add`, values)),
  });

const exclude = (disk: v1.Disk) =>
  confirm(`Exclude ${nameOfDisk(disk)}?`, "Exclude", "It is not offered as free, and raises no warning.", () =>
    post(`disks/${disk.id}/actions/exclude`),
  );

const include = (disk: v1.Disk) =>
  confirm(`Include ${nameOfDisk(disk)}?`, "Include", "It is offered again if it is blank and unused.", () =>
    post(`disks/${disk.id}/actions/include`),
  );

const inspect = () =>
  confirm("Inspect all disks?", "Inspect", "Every agent reads its disks again, which wakes them.", () =>
    post("disks/actions/inspect"),
  );

function replacement(cluster: Cluster, { device_id, health }: v1.Disk) {
  const device = byId(cluster.devices, device_id);
  return (
    health === "failing" &&
    device &&
    action("Replace", "backend", () => replaceDevice(cluster, device), { primary: true })
  );
}

export function Disks({ cluster }: { cluster: Cluster }) {
  const disks = useReported<v1.Disk>(cluster, "disks");
  const columns: Column<v1.Disk>[] = [
    text("Server", ({ server }) => server, "wrap"),
    text("Disk", ({ name }) => name),
    text("Serial number", ({ serial }) => serial ?? "–", "wrap"),
    text("Media", ({ media }) => MEDIA[media]),
    numeric("Size", (disk) => disk.size_bytes, bytes),
    badge("Health", ({ health }) => health),
    figure(
      "Wear",
      (disk) => disk.wear_percent,
      (percent) => `${percent}%`,
    ),
    {
      ...text("Use", ({ use }) => use, "wrap"),
      render: ({ device_id, use }) => (device_id ? <Link to="devices" id={device_id} /> : <Message text={use} />),
    },
    controls(nameOfDisk, (disk) => [
      disk.free && action("Add", "backend", () => format(cluster, disk)),
      replacement(cluster, disk),
      disk.reason === "excluded"
        ? action("Include", "backend", () => include(disk))
        : !!disk.serial &&
          (disk.free || disk.health === "failing") &&
          action("Exclude", "backend", () => exclude(disk)),
    ]),
  ];
  return disks.length ? (
    <Table
      title="Disks"
      noun="disks"
      rows={disks}
      columns={columns}
      rowKey={({ id }) => id}
      actions={[action("Inspect", "backend", inspect)]}
    />
  ) : null;
}
