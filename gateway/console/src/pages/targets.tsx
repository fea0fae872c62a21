// SPDX-License-Identifier: MIT
import { command, hex } from "../api";
import * as field from "../fields";
import { bytes, plural } from "../format";
import { action, Actions, prompt } from "../forms";
import { isReadOnly, isSnapshot, type Cluster, type PageProps } from "../model";
import type * as pb from "../proto";
import { useQuery } from "../query";
import { Alert, Badge, Card, Facts, Item, Link, Message } from "../widgets";
import { confirm, labelOf } from "./common-prompts";

const PROTOCOLS: field.Option<pb.TargetProtocol>[] = [
  ["TARGET_ISCSI", "iSCSI"],
  ["TARGET_NVME_TCP", "NVMe/TCP"],
];

const endpoint = ({ host, port }: pb.Portal) => (host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`);

const INITIATOR_FIELDS = {
  initiator: field.text("Initiator", { hint: "Its IQN or host NQN. No other initiator sees the volume." }),
  secret: field.password("Initiator secret (CHAP or DH-HMAC-CHAP)", 1, "None"),
  targetSecret: field.when(
    (texts) => !!texts.secret,
    field.password("Target secret, for mutual authentication", 1, "None"),
  ),
  insecure: field.when(
    (texts) => !texts.secret,
    field.checkbox("Allow it without a secret, even in a secured cluster"),
  ),
};

interface Admission {
  initiator: string;
  secret: string;
  targetSecret?: string;
  insecure?: boolean;
}

function admitted(cluster: Cluster, { initiator, secret, targetSecret = "", insecure }: Admission) {
  if (!secret && !insecure && cluster.map.system?.security_mode === "SECURITY_ENFORCED")
    field.fail(
      "The cluster enforces security, and any host could claim this name. Give a secret, or allow it without.",
    );
  return { initiators: [{ name: initiator, secret: hex(secret), target_secret: hex(targetSecret) }], insecure };
}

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
      ...INITIATOR_FIELDS,
      read_only: field.checkbox("Read-only", { initial: volume && isReadOnly(volume) }),
    },
    submit: async ({ volume, protocol, read_only, ...initiator }) => {
      const outcome = await command({ publish: { volume, protocol, read_only, ...admitted(cluster, initiator) } });
      location.hash = "targets";
      return outcome;
    },
  });

const addInitiator = (cluster: Cluster, { volume, volume_name, protocol, read_only }: pb.Publication) =>
  prompt({
    title: `Add an initiator to ${volume_name}`,
    verb: "Add initiator",
    fields: INITIATOR_FIELDS,
    submit: (initiator) => command({ publish: { volume, protocol, read_only, ...admitted(cluster, initiator) } }),
  });

const unpublish = ({ volume, volume_name, initiators }: pb.Publication) =>
  prompt({
    title: `Unpublish ${volume_name}?`,
    verb: "Unpublish",
    danger: true,
    text: "The initiator's I/O to this volume will fail immediately. Log it out first.",
    fields: {
      only: field.choice("For", [
        ["", "All initiators"],
        ...initiators.map(({ name }): field.Option<string> => [name, name]),
      ]),
    },
    submit: ({ only }) => command({ unpublish: { volume, initiators: only ? [only] : [] } }),
  });

const move = ({ volume, volume_name, owner, pinned }: pb.Publication, nodes: pb.TargetNode[]) =>
  prompt({
    title: `Owner of ${volume_name}`,
    verb: "Save",
    edits: true,
    text: "Initiators with multipath follow the move.",
    fields: {
      sdc: field.choice(
        "Target node",
        [[0, "Automatic"], ...nodes.map((node): field.Option<number> => [node.sdc, node.name])],
        { current: pinned ? owner : 0 },
      ),
    },
    submit: (values) => command({ target_move: { volume, ...values } }),
  });

const addNode = (cluster: Cluster, nodes: pb.TargetNode[]) =>
  prompt({
    title: "Add a target node",
    verb: "Add node",
    text: "A client that runs `ashlar-sdt`.",
    fields: {
      sdc: field.pick("Client", field.named(cluster.map.sdcs.filter(({ id }) => !nodes.some(({ sdc }) => sdc === id)))),
    },
    submit: (values) => command({ target_node: { op: "NODE_ADD", ...values } }),
  });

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
  return (
    <Item
      title={[node.name, " ", <Badge key="state" state={stateOf(node)} />]}
      aside={<Actions of={node.name} list={actions} />}
    >
      <span class="muted">
        {[
          ...node.portals.map((each) => `${labelOf(PROTOCOLS, each.protocol)} ${endpoint(each)}`),
          plural(sessions, "session"),
        ].join(" · ")}
      </span>
      {node.up && <Alert message={FAULTS[node.fault]} />}
    </Item>
  );
}

export function Published({
  cluster,
  unit,
  nodes,
}: {
  cluster: Cluster;
  unit: pb.Publication;
  nodes: pb.TargetNode[];
}) {
  const actions = [
    action("Add initiator", "frontend", () => addInitiator(cluster, unit)),
    action("Owner", "frontend", () => move(unit, nodes)),
    action("Unpublish", "frontend", () => unpublish(unit)),
  ];
  const service = unit.next_owner ? "moving" : unit.served ? "served" : "waiting";
  const state = cluster.blocked.has(unit.volume) ? "blocked" : service;
  const portals = nodes.flatMap((node) => node.portals).filter((portal) => portal.protocol === unit.protocol);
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
          Sessions: unit.sessions,
          "Target name": unit.target_name,
          Portals: portals.map(endpoint).join(", ") || "–",
          Initiators: unit.initiators.map((each) => each.name + (each.has_secret ? "" : " (no secret)")).join(", "),
        }}
      />
    </Item>
  );
}

export function useTargets(cluster: Cluster) {
  const { data, error } = useQuery(cluster, { query: { what: "targets" } });
  const { nodes = [], publications = [] } = data?.query?.targets ?? {};
  return { loaded: !!data, error, nodes, publications };
}

export function Targets({ cluster }: PageProps) {
  const { loaded, error, nodes, publications } = useTargets(cluster);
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
      <Card
        title="Published volumes"
        aside={<Actions list={[action("Publish", "frontend", () => publish(cluster), { primary: true })]} />}
      >
        {!publications.length && <p class="muted">No volume is published.</p>}
        {publications.map((unit) => (
          <Published key={unit.volume} cluster={cluster} unit={unit} nodes={nodes} />
        ))}
      </Card>
    </>
  );
}
