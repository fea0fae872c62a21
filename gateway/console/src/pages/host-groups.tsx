// SPDX-License-Identifier: MIT
import { command, rest, usePoll } from "../api";
import { creation, editor } from "../attributes";
import * as field from "../fields";
import { plural } from "../format";
import { action, Actions, prompt } from "../forms";
import { isSnapshot, type Cluster } from "../model";
import type * as pb from "../proto";
import { HOST_GROUP } from "../resources";
import { Badge, Card, Facts, Item } from "../widgets";
import { confirm, labelOf, rename } from "./common-prompts";
import { move, resume, suspend } from "./target-controls";
import { admit, HostCommands, hostFacts, initiatorFields, PROTOCOLS } from "./target-hosts";

interface Known {
  cluster: Cluster;
  nodes: pb.TargetNode[];
  publications: pb.Publication[];
}

/** None chosen means all. */
function nodeField(nodes: pb.TargetNode[], current?: number[]): field.Field<number[]> {
  const picker = field.several(
    "Only these nodes",
    nodes.map((node) => [node.sdc, node.name]),
  );
  return {
    ...picker,
    initial: current?.join(",") ?? "",
    explain: (chosen) => (chosen ? "" : "All nodes"),
    parse: (chosen) => (chosen ? picker.parse(chosen) : { value: [] }),
  };
}

const create = (nodes: pb.TargetNode[]) =>
  creation(HOST_GROUP, {
    title: "Create a host group",
    text: "Its hosts reach all its volumes through one target.",
    styles: { node_ids: { field: nodeField(nodes) } },
  });

const choosePortals = (group: pb.HostGroup, nodes: pb.TargetNode[]) =>
  editor(HOST_GROUP, group.id, HOST_GROUP.dialogs.portals, {
    title: `Portals of ${group.name}`,
    text: "Hosts lose their paths through the other portals.",
    styles: { node_ids: { field: nodeField(nodes, group.nodes) } },
  });

const addHost = (cluster: Cluster, { volume: id, volume_name, protocol, initiators }: pb.Publication) =>
  prompt({
    title: `Add a host to ${volume_name}`,
    verb: "Add host",
    fields: initiatorFields(
      () => protocol === "TARGET_ISCSI",
      initiators.some((each) => each.has_target_secret),
    ),
    submit: (host) =>
      admit(cluster, protocol, host, (hosts) => ({ host_group: { op: "HOST_GROUP_ADD_HOSTS", id, ...hosts } })),
  });

const removeHost = ({ volume: id, volume_name, initiators }: pb.Publication) =>
  prompt({
    title: `Remove a host from ${volume_name}?`,
    verb: "Remove host",
    danger: true,
    text: "Its I/O to all volumes of the group will fail immediately. Log it out first.",
    fields: {
      host: field.pick(
        "Host",
        initiators.map(({ name }): field.Option<string> => [name, name]),
      ),
    },
    submit: ({ host }) => command({ host_group: { op: "HOST_GROUP_REMOVE_HOSTS", id, removed: [host] } }),
  });

function addVolume({ cluster, publications }: Known, { volume: id, volume_name, protocol }: pb.Publication) {
  const isIscsi = protocol === "TARGET_ISCSI";
  const isFree = (volume: pb.Volume) =>
    !isSnapshot(volume) && !cluster.mappings.has(volume.id) && !publications.some((each) => each.volume === volume.id);
  const checkNumber = (text: string) => /^\d{1,4}$/.test(text) || field.fail("Give a whole number");
  return prompt({
    title: `Publish a volume to ${volume_name}`,
    verb: "Publish",
    fields: {
      volume: field.pick("Volume", field.named(cluster.map.volumes.filter(isFree)), {
        hint: "It must not be mapped to a client.",
      }),
      lun: field.text(isIscsi ? "LUN" : "Namespace id", { empty: "Automatic" }, checkNumber),
      reuse_lun: field.when((texts) => !!texts.lun, field.checkbox("Allow a number that another volume has had")),
      large: field.onlyIf(isIscsi, field.checkbox("Report 4 KiB physical blocks")),
      local: field.onlyIf(isIscsi, field.checkbox("Use a locally assigned identifier (NAA 3)")),
      read_only: field.checkbox("Read-only"),
    },
    submit: ({ lun, large, local, ...rest }) => {
      const options = { has_lun: !!lun, lun: Number(lun), physical_block_bytes: large ? 4096 : 0, naa: local ? 3 : 0 };
      return command({ publish: { host_group: id, ...options, ...rest } });
    },
  });
}

/** What the gateway derives from the group and the nodes. */
interface Described {
  state: string;
  portals: string[];
  tls_portals: string[];
  rdma_portals: string[];
}

function portalsOf({ protocol }: pb.Publication, texts: string[] = []): pb.Portal[] {
  return texts.map((text) => {
    const colon = text.lastIndexOf(":");
    const host = text.slice(0, colon).replace(/[[\]]/g, "");
    return { protocol, host, port: Number(text.slice(colon + 1)), problem: "" };
  });
}

function Group({ group, target, ...known }: Known & { group: pb.HostGroup; target: pb.Publication }) {
  const { cluster, nodes, publications } = known;
  const { data } = usePoll(`host group ${group.id}`, 2500, () => rest<Described>(`host-groups/${group.id}`));
  const members = publications.filter((each) => each.host_group === group.id);
  const remove = () =>
    confirm(`Delete ${group.name}?`, "Delete", "Its hosts are logged out, and their secrets are deleted.", {
      host_group: { op: "HOST_GROUP_DELETE", id: group.id },
    });
  const actions = [
    action("Add host", "frontend", () => addHost(cluster, target)),
    target.initiators.length > 0 && action("Remove host", "frontend", () => removeHost(target)),
    action("Add volume", "frontend", () => addVolume(known, target)),
    action("Portals", "frontend", () => choosePortals(group, nodes)),
    action("Owner", "frontend", () => move(target, nodes)),
    members.some((each) => !each.suspended) && action("Suspend", "frontend", () => suspend(target)),
    members.some((each) => each.suspended) && action("Resume", "frontend", () => resume(target)),
    action("Rename", "frontend", () => rename(HOST_GROUP, group)),
    action("Delete", "frontend", remove, { blocked: members.length ? "Unpublish its volumes first" : undefined }),
  ];
  const portals = {
    portals: portalsOf(target, data?.portals),
    tls_portals: portalsOf(target, data?.tls_portals),
    rdma_portals: portalsOf(target, data?.rdma_portals),
  };
  return (
    <Item
      title={[group.name, " ", data && <Badge key="state" state={data.state} />]}
      aside={<Actions of={group.name} list={actions} />}
    >
      <Facts
        wide
        of={{
          Protocol: `${labelOf(PROTOCOLS, target.protocol)}, ${plural(members.length, "volume")}`,
          Owner: nodes.find((node) => node.sdc === target.owner)?.name ?? "–",
          ...hostFacts(target, portals),
        }}
      />
      {target.initiators.length > 0 && <HostCommands target={target} portals={portals} />}
    </Item>
  );
}

export function HostGroups({ groups, cluster, nodes, publications }: Known & { groups: pb.HostGroup[] }) {
  return (
    <Card title="Host groups" aside={<Actions list={[action("Create host group", "frontend", () => create(nodes))]} />}>
      {!groups.length && <p class="muted">A host group gives its hosts many volumes through one target.</p>}
      {groups.map(
        (group) =>
          group.target && <Group key={group.id} {...{ group, cluster, nodes, publications }} target={group.target} />,
      )}
    </Card>
  );
}
