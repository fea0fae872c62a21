// SPDX-License-Identifier: MIT
import { command, hex } from "../api";
import { creation } from "../attributes";
import * as field from "../fields";
import { bytes, plural } from "../format";
import { action, Actions, prompt } from "../forms";
import { isReadOnly, isSnapshot, type Cluster, type PageProps } from "../model";
import type * as pb from "../proto";
import { useQuery } from "../query";
import { TARGET_NODE } from "../resources";
import { Alert, Badge, Card, Copyable, Facts, Item, Link, Message } from "../widgets";
import { confirm, labelOf } from "./common-prompts";

const PROTOCOLS: field.Option<pb.TargetProtocol>[] = [
  ["TARGET_ISCSI", "iSCSI"],
  ["TARGET_NVME_TCP", "NVMe/TCP"],
];

const MULTIPATH_NOTE =
  "Failover needs multipathd, with `/usr/share/doc/ashlar/multipath/ashlar.conf` from a cluster node.";

const endpoint = ({ host, port }: pb.Portal) => (host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`);

function secretField(label: string): field.Field<string> {
  return {
    ...field.password(label, 1, "None"),
    parse: (value) => {
      if (/[\p{Cc}\uFEFF]/u.test(value)) field.fail("The secret contains an invisible character");
      return { value, preview: value !== value.trim() ? "Begins or ends with a space" : "" };
    },
  };
}

/** A host is offered mutual authentication from the start if the volume's other hosts use it. */
const initiatorFields = (isIscsi: (texts: field.Texts) => boolean, mutual = false) => ({
  initiator: field.text("Initiator", { hint: "Its IQN or host NQN. No other initiator sees the volume." }),
  secret: secretField("Initiator secret (CHAP or DH-HMAC-CHAP)"),
  user: field.when((texts) => isIscsi(texts) && !!texts.secret, field.text("CHAP name", { empty: "Its IQN" })),
  targetSecret: field.when((texts) => mutual || !!texts.secret, {
    ...secretField("Target secret, for mutual authentication"),
    hint: mutual ? "Other initiators of this volume have one. Without it, this one is one-way." : undefined,
  }),
  targetUser: field.when(
    (texts) => isIscsi(texts) && !!texts.targetSecret,
    field.text("CHAP name of the target", { empty: "Its IQN" }),
  ),
  insecure: field.when(
    (texts) => !texts.secret,
    field.checkbox("Allow it without a secret, even in a secured cluster"),
  ),
});

const choosesIscsi = (texts: field.Texts) => texts.protocol !== "TARGET_NVME_TCP";

interface Admission {
  initiator: string;
  secret: string;
  user?: string;
  targetSecret?: string;
  targetUser?: string;
  insecure?: boolean;
}

function admitted(cluster: Cluster, { initiator, secret, user, targetSecret = "", targetUser, insecure }: Admission) {
  if (!secret && !insecure && cluster.map.system?.security_mode === "SECURITY_ENFORCED")
    field.fail(
      "The cluster enforces security, and any host could claim this name. Give a secret, or allow it without.",
    );
  const secrets = { secret: hex(secret), target_secret: hex(targetSecret) };
  return { initiators: [{ name: initiator, user, target_user: targetUser, ...secrets }], insecure };
}

const authentication = (each: pb.Initiator) =>
  each.has_target_secret ? "mutual" : each.has_secret ? "one-way" : "no secret";

/** What `ashlar target show` prints for a Linux host. */
function connectCommands({ protocol, target_name }: pb.Publication, host: pb.Initiator, portals: pb.Portal[]) {
  if (protocol === "TARGET_NVME_TCP")
    return portals.map(
      (portal) =>
        `nvme connect -t tcp -a ${portal.host} -s ${portal.port} -n ${target_name} --hostnqn ${host.name} ` +
        "--ctrl-loss-tmo=-1 --reconnect-delay=1 --keep-alive-tmo=5" +
        (host.has_secret ? " --dhchap-secret SECRET" : "") +
        (host.has_target_secret ? " --dhchap-ctrl-secret TARGET_SECRET" : ""),
    );
  const node = `iscsiadm -m node -T ${target_name}`;
  const auth = (name: string, value: string) => `${node} -o update -n node.session.auth.${name} -v ${value}`;
  const lines = portals.map((portal) => `${node} -p ${endpoint(portal)},1 -o new`);
  if (host.has_secret)
    lines.push(auth("authmethod", "CHAP"), auth("username", host.user || host.name), auth("password", "SECRET"));
  if (host.has_target_secret)
    lines.push(auth("username_in", host.target_user || target_name), auth("password_in", "TARGET_SECRET"));
  return [...lines, `${node} -o update -n node.startup -v automatic`, `${node} --login`];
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
      ...initiatorFields(choosesIscsi),
      large: field.when(choosesIscsi, field.checkbox("Report 4 KiB physical blocks")),
      local: field.when(choosesIscsi, field.checkbox("Use a locally assigned identifier (NAA 3)")),
      read_only: field.checkbox("Read-only", { initial: volume && isReadOnly(volume) }),
    },
    submit: async ({ volume, protocol, read_only, large, local, ...initiator }) => {
      const options = { read_only, physical_block_bytes: large ? 4096 : 0, naa: local ? 3 : 0 };
      const outcome = await command({ publish: { volume, protocol, ...options, ...admitted(cluster, initiator) } });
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
  const state = cluster.states.publications[unit.volume] ?? "opening";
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
          Initiators: unit.initiators.map((each) => `${each.name} (${authentication(each)})`).join(", "),
          "Last refused login": unit.refused
            ? `${unit.refused.initiator} from ${unit.refused.address}: ${unit.refused.reason}`
            : "–",
        }}
      />
      <details>
        <summary>Commands for Linux hosts</summary>
        {unit.protocol === "TARGET_ISCSI" && (
          <p class="muted">
            <Message text={MULTIPATH_NOTE} />
          </p>
        )}
        {unit.initiators.map((host) => (
          <div key={host.name}>
            <p>{host.name}</p>
            <Copyable label={`Commands for ${host.name}`} text={connectCommands(unit, host, portals).join("\n")} />
          </div>
        ))}
      </details>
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
