// SPDX-License-Identifier: MIT
import { command } from "../api";
import { creation } from "../attributes";
import * as field from "../fields";
import { bytes, plural } from "../format";
import { action, Actions, prompt } from "../forms";
import { isReadOnly, isSnapshot, type Cluster, type PageProps } from "../model";
import type * as pb from "../proto";
import { useQuery } from "../query";
import { TARGET_NODE } from "../resources";
import { Alert, Badge, Card, Facts, Item, Link, Message } from "../widgets";
import { confirm, labelOf } from "./common-prompts";
import { FloatingPortals } from "./floating-portals";
import { HostGroups } from "./host-groups";
import { clearReservations, isReserved, move, Reservations, resume, suspend } from "./target-controls";
import { admit, endpoint, HostCommands, hostFacts, initiatorFields, PROTOCOLS } from "./target-hosts";

const choosesIscsi = (texts: field.Texts) => texts.protocol !== "TARGET_NVME_TCP";

export const publish = (cluster: Cluster, volume?: pb.Volume) =>
  prompt({
    title: `Publish ${volume?.name ?? "a volume"}`,
    verb: "Publish",
    fields: {
      volume: field.pick(
        "Volume",
        field.named(
          volume ? [volume] : cluster.map.volumes.filter((v) => !isSnapshot(v) && !cluster.mappings.has(v.id)),
        ),
        { hint: "It must not be mapped to a client." },
      ),
      protocol: field.choice("Protocol", PROTOCOLS),
      ...initiatorFields(choosesIscsi),
      large: field.when(choosesIscsi, field.checkbox("Report 4 KiB physical blocks")),
      local: field.when(choosesIscsi, field.checkbox("Use a locally assigned identifier (NAA 3)")),
      read_only: field.checkbox("Read-only", { initial: volume && isReadOnly(volume) }),
    },
    submit: async ({ volume, protocol, read_only, large, local, ...initiator }) => {
      const options = { read_only, physical_block_bytes: large ? 4096 : 0, naa: local ? 3 : 0 };
      const outcome = await admit(cluster, protocol, initiator, (hosts) => ({
        publish: { volume, protocol, ...options, ...hosts },
      }));
      location.hash = "targets";
      return outcome;
    },
  });

const addInitiator = (cluster: Cluster, { volume, volume_name, protocol, read_only, initiators }: pb.Publication) =>
  prompt({
    title: `Add an initiator to ${volume_name}`,
    verb: "Add initiator",
    fields: initiatorFields(
      () => protocol === "TARGET_ISCSI",
      initiators.some((each) => each.has_target_secret),
    ),
    submit: (initiator) =>
      admit(cluster, protocol, initiator, (hosts) => ({ publish: { volume, protocol, read_only, ...hosts } })),
  });

const unpublish = ({ volume, volume_name, initiators }: pb.Publication) =>
  prompt({
    title: `Unpublish ${volume_name}?`,
    verb: "Unpublish",
    danger: true,
    text: "The initiator's I/O to this volume will fail immediately. Log it out first.",
    fields: {
      only: field.onlyIf(
        initiators.length > 0,
        field.choice("For", [
          ["", "All initiators"],
          ...initiators.map(({ name }): field.Option<string> => [name, name]),
        ]),
      ),
    },
    submit: ({ only }) => command({ unpublish: { volume, initiators: only ? [only] : [] } }),
  });

function addNode(cluster: Cluster, nodes: pb.TargetNode[]) {
  const others = cluster.map.sdcs.filter(({ id }) => !nodes.some(({ sdc }) => sdc === id));
  return creation(TARGET_NODE, {
    title: "Add a target node",
    verb: "Add node",
    text: "A client that runs `ashlar-sdt`.",
    styles: { sdc_id: { field: field.pick("Client", field.named(others)) } },
  });
}

const FAULTS: Record<pb.TargetFault, string> = {
  FAULT_NONE: "",
  FAULT_STORAGE: "It cannot reach the servers. Repair its network.",
  FAULT_HOSTS: "The hosts cannot reach it. Repair its network.",
};

function stateOf(node: pb.TargetNode) {
  if (!node.up) return "down";
  return FAULTS[node.fault] ? "cut off" : node.drained ? "drained" : "up";
}

function Node({ node }: { node: pb.TargetNode }) {
  const order = (verb: string, op: pb.TargetNodeOp, text: string) =>
    action(verb, "frontend", () =>
      confirm(`${verb} ${node.name}?`, verb, text, { target_node: { op, sdc: node.sdc } }),
    );
  const actions = [
    (node.drained || node.fault !== "FAULT_NONE") &&
      order("Resume", "NODE_RESUME", "It gets its share of the volumes again."),
    !node.drained && order("Drain", "NODE_DRAIN", "Its volumes move to the other nodes, online."),
    order("Remove", "NODE_REMOVE", "It no longer serves volumes. Drain it first."),
  ];
  const sessions = node.counters.reduce((sum, each) => sum + each.sessions, 0);
  const encrypted = node.counters.reduce((sum, each) => sum + each.tls_sessions, 0);
  const overRdma = node.counters.reduce((sum, each) => sum + each.rdma_sessions, 0);
  const down = node.rdma_portals.filter((each) => each.problem);
  return (
    <Item
      title={[node.name, " ", <Badge key="state" state={stateOf(node)} />]}
      aside={<Actions of={node.name} list={actions} />}
    >
      <span class="muted">
        {[
          ...node.portals.map((each) => `${labelOf(PROTOCOLS, each.protocol)} ${endpoint(each)}`),
          ...node.tls_portals.map((each) => `NVMe/TCP with TLS ${endpoint(each)}`),
          ...node.rdma_portals.map((each) => `NVMe over RDMA ${endpoint(each)}`),
          plural(sessions, "session") +
            (encrypted ? `, ${encrypted} with TLS` : "") +
            (overRdma ? `, ${overRdma} over RDMA` : ""),
        ].join(" · ")}
      </span>
      {node.up && <Alert message={FAULTS[node.fault]} />}
      {node.up &&
        down.map((each) => (
          <Alert key={endpoint(each)} message={`RDMA portal ${endpoint(each)} is down: ${each.problem}`} />
        ))}
    </Item>
  );
}

export function Published({ cluster, unit, targets }: { cluster: Cluster; unit: pb.Publication; targets: Known }) {
  const { nodes, groups } = targets;
  const group = groups.find(({ id }) => id === unit.host_group);
  const actions = [
    !group && action("Add initiator", "frontend", () => addInitiator(cluster, unit)),
    !group && action("Owner", "frontend", () => move(unit, nodes)),
    unit.suspended
      ? action("Resume", "frontend", () => resume(unit))
      : action("Suspend", "frontend", () => suspend(unit)),
    isReserved(unit) && action("Clear reservations", "frontend", () => clearReservations(unit)),
    action("Unpublish", "frontend", () => unpublish(unit)),
  ];
  const state = cluster.states.publications[unit.volume] ?? "opening";
  const portalsOf = (kind: "portals" | "tls_portals" | "rdma_portals") =>
    nodes.flatMap((node) => node[kind]).filter((portal) => portal.protocol === unit.protocol);
  const portals = {
    portals: portalsOf("portals"),
    tls_portals: portalsOf("tls_portals"),
    rdma_portals: unit.initiators.every((each) => each.tls) ? [] : portalsOf("rdma_portals"),
  };
  return (
    <Item
      title={[<Link key="volume" to="volumes" id={unit.volume} />, " ", <Badge key="state" state={state} />]}
      aside={<Actions of={unit.volume_name} list={actions} />}
    >
      <Facts
        wide
        of={{
          Protocol: `${labelOf(PROTOCOLS, unit.protocol)}, ${bytes(unit.size)}${unit.read_only ? ", read-only" : ""}`,
          Owner: nodes.find((node) => node.sdc === unit.owner)?.name ?? "–",
          ...(group
            ? { "Host group": `${group.name}, ${unit.protocol === "TARGET_ISCSI" ? "LUN" : "namespace"} ${unit.lun}` }
            : hostFacts(unit, portals)),
        }}
      />
      {isReserved(unit) && <Reservations unit={unit} />}
      {!group && <HostCommands target={unit} portals={portals} />}
    </Item>
  );
}

type Known = ReturnType<typeof useTargets>;

export function useTargets(cluster: Cluster) {
  const { data, error } = useQuery(cluster, { query: { what: "targets" } });
  const { nodes = [], publications = [], groups = [], floating = [], stranded = [] } = data?.query?.targets ?? {};
  return { loaded: !!data, error, nodes, publications, groups, floating, stranded };
}

export function Targets({ cluster }: PageProps) {
  const targets = useTargets(cluster);
  const { loaded, error, nodes, publications } = targets;
  if (!loaded) return error ? <Alert message={error} /> : <p class="muted">Loading…</p>;
  return (
    <>
      <Alert message={error} />
      <Card
        title="Target nodes"
        aside={<Actions list={[action("Add node", "frontend", () => addNode(cluster, nodes))]} />}
      >
        {!nodes.length && (
          <p class="muted">
            <Message text="No node serves iSCSI or NVMe/TCP. Start `ashlar-sdt` on a client, and add it here." />
          </p>
        )}
        {nodes.map((node) => (
          <Node key={node.sdc} node={node} />
        ))}
      </Card>
      <FloatingPortals {...targets} />
      <HostGroups cluster={cluster} {...targets} />
      <Card
        title="Published volumes"
        aside={<Actions list={[action("Publish", "frontend", () => publish(cluster), { primary: true })]} />}
      >
        {!publications.length && <p class="muted">No volume is published.</p>}
        {publications.map((unit) => (
          <Published key={unit.volume} cluster={cluster} unit={unit} targets={targets} />
        ))}
      </Card>
    </>
  );
}
