// SPDX-License-Identifier: MIT
// The policy for encryption in transit, and the senders that cannot follow it.
import { post } from "../api";
import { editor } from "../attributes";
import * as field from "../fields";
import { capitalize, count } from "../format";
import { action, Actions, prompt, type GuideProps } from "../forms";
import type { Cluster } from "../model";
import { useGet } from "../query";
import { ENCRYPTION } from "../resources";
import { Alert, Badge, Card, Facts, Item, Link, Message } from "../widgets";

const OBSTACLES = {
  unsupported: "It cannot encrypt; upgrade it.",
  "no-credentials": "It has no credentials; enrol it.",
  unknown: "It is offline, and is not known to support encryption.",
};

const EFFECTS: field.Texts = {
  off: "Volume data crosses the network in plaintext.",
  preferred: "Senders that cannot encrypt keep using plaintext.",
  required: "Senders that cannot encrypt are refused, unless they have an exception.",
};

interface Sender {
  id: string;
  kind: "sdc" | "sds";
  name: string;
  obstacle: keyof typeof OBSTACLES | null;
  excepted: boolean;
  plaintext: boolean;
  refused: boolean;
}

interface Status {
  policy: string;
  trust_rdma: boolean;
  senders: Sender[];
  blockers: string[];
  pending: string[];
  encrypted_connections: number;
  plaintext_connections: number;
  trusted_connections: number;
  refused_connections: number;
  handshake_failures: number;
  damaged_records: number;
}

function PolicyGuide({ texts: { policy = "" } }: GuideProps) {
  const { data, error } = useGet<Status>(ENCRYPTION.plural);
  return (
    <>
      <p>{EFFECTS[policy]}</p>
      <Alert message={error} />
      {policy === "required" && data && (
        <>
          <p>{data.blockers.length ? "That cuts off:" : "That cuts off no sender."}</p>
          <ul>
            {data.blockers.map((line) => (
              <li key={line}>
                <Message text={line} />
              </li>
            ))}
          </ul>
        </>
      )}
    </>
  );
}

const changePolicy = () =>
  editor(ENCRYPTION, undefined, undefined, {
    title: "Encryption in transit",
    text: "Connections are replaced online. The policy does not cover iSCSI, NVMe/TCP or NBD hosts.",
    guide: PolicyGuide,
  });

const addExceptions = (cluster: Cluster) =>
  prompt({
    title: "Let clients use plaintext",
    verb: "Add exceptions",
    text: "They still encrypt once they can.",
    fields: {
      clients: field.several("Clients", field.named(cluster.sdcs.filter((sdc) => !sdc.plaintext_allowed))),
    },
    submit: ({ clients }) => post("encryption/actions/add-exceptions", { sdc_ids: clients }),
  });

const removeException = ({ policy }: Status, { id, name, obstacle }: Sender) =>
  prompt({
    title: `End the exception of ${name}?`,
    verb: "End exception",
    danger: true,
    text: obstacle ? OBSTACLES[obstacle] : undefined,
    fields: { force: field.onlyIf(policy === "required", field.checkbox("Even if that stops its I/O")) },
    submit: ({ force }) => post("encryption/actions/remove-exceptions", { sdc_ids: [id], force }),
  });

function stateOf({ excepted, plaintext, refused }: Sender) {
  if (excepted) return "exception";
  return refused ? "cut off" : plaintext ? "plaintext" : "";
}

function SenderItem({ status, sender }: { status: Status; sender: Sender }) {
  const link = <Link to={sender.kind === "sds" ? "servers" : "clients"} id={sender.id} />;
  const end = sender.excepted && action("End exception", "secure", () => removeException(status, sender));
  return (
    <Item
      title={[link, " ", !!stateOf(sender) && <Badge key="state" state={stateOf(sender)} />]}
      aside={<Actions of={sender.name} list={[end]} />}
    >
      {sender.obstacle && <span class="muted">{OBSTACLES[sender.obstacle]}</span>}
    </Item>
  );
}

export function Encryption({ cluster }: { cluster: Cluster }) {
  const { data, error } = useGet<Status>(ENCRYPTION.plural);
  const actions = [
    action("Change policy", "secure", changePolicy),
    action("Add exceptions", "secure", () => addExceptions(cluster)),
  ];
  return (
    <Card title="Encryption in transit" aside={<Actions list={actions} />}>
      <Alert message={error} />
      {data?.pending.map((line) => (
        <p key={line} class="notice warn">
          <Message text={line} />
        </p>
      ))}
      {data && (
        <Facts
          of={{
            Policy: capitalize(data.policy) + (data.trust_rdma ? ", RDMA is trusted" : ""),
            "Encrypted connections": count(data.encrypted_connections),
            "Plaintext connections": count(data.plaintext_connections + data.trusted_connections),
            "Refused connections": data.refused_connections > 0 && count(data.refused_connections),
            "Failed handshakes": data.handshake_failures > 0 && count(data.handshake_failures),
            "Damaged records": data.damaged_records > 0 && count(data.damaged_records),
          }}
        />
      )}
      {data?.senders.map((sender) => (
        <SenderItem key={sender.id} status={data} sender={sender} />
      ))}
    </Card>
  );
}
