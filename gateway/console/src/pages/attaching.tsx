// SPDX-License-Identifier: MIT
// Hosts that have joined as clients, and the instructions for attaching a volume.
import * as field from "../fields";
import { action, prompt } from "../forms";
import { hasFeature, isOpen, isTenant, mappingsOf, nameOf, type Cluster } from "../model";
import { controls, Table, text, type Column } from "../table";
import type * as v1 from "../v1";
import { Card, Facts, Message } from "../widgets";
import { AgentState, enableAction, forget, moduleOf, useReported } from "./agents";
import { mint } from "./tokens";

export const canJoin = (cluster: Cluster) => hasFeature(cluster, "host-roles") && !isOpen(cluster);

export const inviteClients = () =>
  prompt({
    title: "Join hosts",
    verb: "Create token",
    text: "Install the package on each host. Joining sets up its kernel client, vhost-user and NBD.",
    fields: { uses_left: field.number("Number of hosts", { initial: 1, min: 1 }) },
    submit: (values) => mint({ kind: "client", ...values }),
  });

export function JoinedHosts({ cluster }: { cluster: Cluster }) {
  const hosts = useReported<v1.Agent>(cluster, "agents").filter(({ client }) => client);
  const columns: Column<v1.Agent>[] = [
    text("Name", ({ name }) => name, "wrap"),
    { ...text<v1.Agent>("Agent", ({ state }) => state, "wrap"), render: (agent) => <AgentState agent={agent} /> },
    text("Release", ({ installed_version }) => installed_version ?? "–"),
    text("Kernel module", (agent) => moduleOf(agent) ?? "–", "wrap"),
    controls(
      ({ name }) => name,
      (agent) => [enableAction(cluster, agent), action("Forget", "secure", () => forget(agent))],
    ),
  ];
  return hosts.length ? (
    <Table title="Joined hosts" noun="hosts" rows={hosts} columns={columns} rowKey={({ id }) => id} />
  ) : null;
}

function firstStep(cluster: Cluster) {
  if (isTenant(cluster) || !canJoin(cluster)) return "Map the volume to a client. Then, on that host:";
  return `Join the host under Clients. Map the volume to the client of its name for a block device, or to NAME-exports
    for vhost-user or NBD. Then, on that host:`;
}

export function HowToAttach({ cluster, volume }: { cluster: Cluster; volume: v1.Volume }) {
  const agents = useReported<v1.Agent>(cluster, "agents");
  const clients = mappingsOf(cluster, volume).map(({ sdc_id }) => nameOf(cluster, sdc_id));
  const allAre = (kind: "kernel_sdc_name" | "exports_sdc_name") =>
    clients.length > 0 && clients.every((name) => agents.some((agent) => agent[kind] === name));
  const exported = (protocol: string) =>
    !allAre("kernel_sdc_name") && (
      <Message
        text={`Run \`systemctl enable --now ashlar-${protocol}@${volume.name}\`, and connect to
          \`/run/ashlar/${protocol}/${volume.name}.sock\`.`}
      />
    );
  return (
    <Card title="How to attach it">
      {!clients.length && <p class="muted">{firstStep(cluster)}</p>}
      <Facts
        wide
        of={{
          "Block device": !allAre("exports_sdc_name") && (
            <code>{`/dev/disk/by-id/ashlar-vol-${cluster.system.uuid}-${volume.id}`}</code>
          ),
          "vhost-user": exported("vhost"),
          NBD: exported("nbd"),
        }}
      />
    </Card>
  );
}
