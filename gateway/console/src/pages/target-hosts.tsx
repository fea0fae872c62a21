// SPDX-License-Identifier: MIT
// The hosts of a published volume or a host group: admitting them, and how they connect.
import { command, hex, read, type Draft } from "../api";
import * as field from "../fields";
import type { Outcome } from "../forms";
import type { Cluster } from "../model";
import type * as pb from "../proto";
import { Copyable, Message } from "../widgets";

export const PROTOCOLS: field.Option<pb.TargetProtocol>[] = [
  ["TARGET_ISCSI", "iSCSI"],
  ["TARGET_NVME_TCP", "NVMe/TCP"],
];

const MULTIPATH_NOTE =
  "Failover needs multipathd, with `/usr/share/doc/ashlar/multipath/ashlar.conf` from a cluster node.";

export const endpoint = ({ host, port }: pb.Portal) => (host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`);

function secretField(label: string): field.Field<string> {
  return {
    ...field.password(label, 1, "None"),
    parse: (value) => {
      if (/[\p{Cc}\uFEFF]/u.test(value)) field.fail("The secret contains an invisible character");
      return { value, preview: value !== value.trim() ? "Begins or ends with a space" : "" };
    },
  };
}

const hasSecret = (texts: field.Texts) => !!(texts.secret || texts.generate);
const usesTls = (texts: field.Texts) => (texts.generate ? !!texts.tls : !!texts.secret?.startsWith("NVMeTLSkey-1:"));

/** A host is offered mutual authentication from the start if the target's other hosts use it. */
export const initiatorFields = (isIscsi: (texts: field.Texts) => boolean, mutual = false) => ({
  initiator: field.text("Initiator", { hint: "Its IQN or host NQN. No other initiator sees the volume." }),
  generate: field.checkbox("Generate a secret"),
  tls: field.when((texts) => !!texts.generate && !isIscsi(texts), field.checkbox("Make it a TLS key, for encryption")),
  secret: field.when((texts) => !texts.generate, {
    ...secretField("Initiator secret (CHAP or DH-HMAC-CHAP)"),
    hint: "For NVMe/TCP with TLS, the host's NVMeTLSkey-1 key.",
  }),
  user: field.when((texts) => isIscsi(texts) && hasSecret(texts), field.text("CHAP name", { empty: "Its IQN" })),
  targetSecret: field.when((texts) => (isIscsi(texts) || !usesTls(texts)) && (mutual || hasSecret(texts)), {
    ...secretField("Target secret, for mutual authentication"),
    hint: mutual ? "Other initiators of this target have one. Without it, this one is one-way." : undefined,
  }),
  targetUser: field.when(
    (texts) => isIscsi(texts) && !!texts.targetSecret,
    field.text("CHAP name of the target", { empty: "Its IQN" }),
  ),
  insecure: field.when(
    (texts) => !hasSecret(texts),
    field.checkbox("Allow it without a secret, even in a secured cluster"),
  ),
});

interface Admission {
  initiator?: string;
  generate?: boolean;
  tls?: boolean;
  secret?: string;
  user?: string;
  targetSecret?: string;
  targetUser?: string;
  insecure?: boolean;
}

const generateSecret = async (protocol: pb.TargetProtocol, tls?: boolean) =>
  (
    await read<{ secret: string }>("/ashlar/v1/targets/actions/generate-secret", {
      protocol: protocol === "TARGET_ISCSI" ? "iscsi" : "nvme-tcp",
      tls,
    })
  ).secret;

/** Sends the command that `build` makes of the initiator. A generated secret is shown once. */
export async function admit(
  cluster: Cluster,
  protocol: pb.TargetProtocol,
  { initiator = "", generate, tls, secret: typed = "", user, targetSecret = "", targetUser, insecure }: Admission,
  build: (hosts: { initiators: Draft<pb.Initiator>[]; insecure?: boolean }) => Draft<pb.Command>,
): Promise<Outcome> {
  const secret = generate ? await generateSecret(protocol, tls) : typed;
  if (!secret && !insecure && cluster.map.system?.security_mode === "SECURITY_ENFORCED")
    field.fail(
      "The cluster enforces security, and any host could claim this name. Give a secret, or allow it without.",
    );
  const secrets = { secret: hex(secret), target_secret: hex(targetSecret) };
  const { note } = await command(
    build({ initiators: [{ name: initiator, user, target_user: targetUser, ...secrets }], insecure }),
  );
  const result = (
    <>
      <p>Enter this secret on the host. It is not shown again.</p>
      <Copyable label={`Secret of ${initiator}`} text={secret} />
    </>
  );
  return { note, result: generate ? result : undefined };
}

const authentication = (each: pb.Initiator) =>
  each.tls ? "TLS" : each.has_target_secret ? "mutual" : each.has_secret ? "one-way" : "no secret";

/** What `ashlar target show` prints for a Linux host. */
function connectCommands({ protocol, target_name }: pb.Publication, host: pb.Initiator, all: Portals) {
  const portals = host.tls ? all.tls_portals : all.portals;
  if (protocol === "TARGET_NVME_TCP") {
    const connect = (transport: string) => (portal: pb.Portal) =>
      `nvme connect -t ${transport} -a ${portal.host} -s ${portal.port} -n ${target_name} --hostnqn ${host.name} ` +
      "--ctrl-loss-tmo=-1 --reconnect-delay=1 --keep-alive-tmo=5" +
      (host.tls ? " --tls" : host.has_secret ? " --dhchap-secret SECRET" : "") +
      (host.has_target_secret ? " --dhchap-ctrl-secret TARGET_SECRET" : "");
    const paths = portals.map(connect("tcp"));
    const names = `--hostnqn ${host.name} --subsysnqn ${target_name}`;
    if (host.tls) return [`nvme check-tls-key --insert --identity 1 ${names} --keydata SECRET`, ...paths];
    const rdma = all.rdma_portals.map(connect("rdma"));
    const note = paths.length > 0 && rdma.length > 0 ? ["# With an RDMA adapter, instead or in addition:"] : [];
    return [...paths, ...note, ...rdma];
  }
  const node = `iscsiadm -m node -T ${target_name}`;
  const auth = (name: string, value: string) => `${node} -o update -n node.session.auth.${name} -v ${value}`;
  const lines = portals.map((portal) => `${node} -p ${endpoint(portal)},1 -o new`);
  if (host.has_secret)
    lines.push(auth("authmethod", "CHAP"), auth("username", host.user || host.name), auth("password", "SECRET"));
  if (host.has_target_secret)
    lines.push(auth("username_in", host.target_user || target_name), auth("password_in", "TARGET_SECRET"));
  return [...lines, `${node} -o update -n node.startup -v automatic`, `${node} --login`];
}

export type Portals = Pick<pb.TargetNode, "portals" | "tls_portals" | "rdma_portals">;

export const hostFacts = (target: pb.Publication, { portals, tls_portals, rdma_portals }: Portals) => ({
  Sessions: target.sessions,
  "Target name": target.target_name,
  Portals: portals.map(endpoint).join(", ") || "–",
  ...(tls_portals.length > 0 && { "TLS portals": tls_portals.map(endpoint).join(", ") }),
  ...(rdma_portals.length > 0 && { "RDMA portals": rdma_portals.map(endpoint).join(", ") }),
  Initiators: target.initiators.map((each) => `${each.name} (${authentication(each)})`).join(", ") || "–",
  "Last refused login": target.refused
    ? `${target.refused.initiator} from ${target.refused.address}: ${target.refused.reason}`
    : "–",
});

export function HostCommands({ target, portals }: { target: pb.Publication; portals: Portals }) {
  return (
    <details>
      <summary>Commands for Linux hosts</summary>
      {target.protocol === "TARGET_ISCSI" && (
        <p class="muted">
          <Message text={MULTIPATH_NOTE} />
        </p>
      )}
      {target.initiators.map((host) => (
        <div key={host.name}>
          <p>{host.name}</p>
          <Copyable label={`Commands for ${host.name}`} text={connectCommands(target, host, portals).join("\n")} />
        </div>
      ))}
    </details>
  );
}
