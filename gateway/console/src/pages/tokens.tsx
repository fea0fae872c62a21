// SPDX-License-Identifier: MIT
import { change } from "../api";
import { create, creation, type Values } from "../attributes";
import * as field from "../fields";
import { dateTime } from "../format";
import { action, prompt, type Outcome } from "../forms";
import { isOpen, may, type Cluster, type Right } from "../model";
import type * as pb from "../proto";
import { useQuery } from "../query";
import { JOIN_TOKEN } from "../resources";
import { controls, numeric, Table, type Column } from "../table";
import { Alert, Copyable, Message } from "../widgets";

/** By their numbers in common/base/identity.h and role.h. */
const KINDS = ["", "mdm", "sds", "sdc", "gateway", "script", "user", "sdr"] as const;
const KIND_NAMES = ["", "MDM", "Server", "Client", "Gateway", "Script", "", "Replication daemon"];
export const ROLES = [
  "",
  ..."Monitor FrontendConfig BackendConfig Configure Administrator Security SuperUser".split(" "),
];
const MDM = KINDS.indexOf("mdm");

/** What it takes to grant a role, or to change its holder. */
export const rightOver = (role: number): Right =>
  role <= ROLES.indexOf("Configure") ? "users" : ROLES[role] === "SuperUser" ? "superuser" : "secure";

export const grantable = (cluster: Cluster) =>
  ROLES.filter((_, role) => role && may(cluster, rightOver(role))).map((name): field.Option<string> => [name, name]);

const rightOverHolder = ({ kind, role }: { kind: number; role: number }): Right =>
  kind === MDM || rightOver(role) === "superuser" ? "superuser" : "secure";

async function mint(terms: Values): Promise<Outcome> {
  const minted = await create<{ token: string }>(JOIN_TOKEN, terms);
  const use = terms.kind === "script" ? "`ashlar security join --token-file -`" : "`ashlar token install`";
  return {
    note: minted.note,
    result: (
      <>
        <p>
          <Message text={`Run ${use} on that host and paste this join token. It is shown only once.`} />
        </p>
        <Copyable label="Join token" text={minted.token} />
      </>
    ),
  };
}

/** The step that follows adding a node to a secured cluster. */
export async function enrolment(cluster: Cluster, kind: "sds" | "sdc", name: string): Promise<Outcome> {
  if (isOpen(cluster)) return;
  if (!may(cluster, "secure"))
    return { note: `${name} needs a join token, which a Security user or a SuperUser can create under Access.` };
  return await mint({ kind, name }).catch((error: Error) => ({
    note: `${name} needs a join token, which could not be created: ${error.message}`,
  }));
}

const creatableKinds = (cluster: Cluster) =>
  KINDS.flatMap((name, kind): field.Option<string>[] =>
    KIND_NAMES[kind] && may(cluster, rightOverHolder({ kind, role: 0 })) ? [[name, KIND_NAMES[kind]]] : [],
  );

const createToken = (cluster: Cluster) =>
  creation(JOIN_TOKEN, {
    title: "Create a join token",
    styles: {
      kind: { field: field.choice("For a", creatableKinds(cluster), { initial: "sds" }) },
      role: {
        field: field.when((texts) => texts.kind === "script", field.choice("Role", grantable(cluster))),
        initial: "Monitor",
      },
    },
    send: mint,
  });

const deleteToken = ({ hash }: pb.JoinToken) =>
  prompt({
    title: `Delete token ${hash}?`,
    verb: "Delete",
    danger: true,
    text: "Nodes that have enrolled with it keep their credentials.",
    submit: () => change({ security: { op: "SECURITY_TOKEN_DELETE", token: { hash } } }),
  });

const revoke = ({ kind, name }: pb.Credential) =>
  prompt({
    title: `Revoke ${name}?`,
    verb: "Revoke",
    danger: true,
    text: "It loses access to the cluster at once, and needs a new join token to return.",
    fields: { confirmation: field.confirmation("holder's", name) },
    submit: () => change({ security: { op: "SECURITY_REVOKE", credential: { kind, name } } }),
  });

const HOLDER: Column<{ kind: number; name: string; role: number }>[] = [
  { title: "Name", value: (holder) => holder.name || "Any" },
  { title: "Kind", value: (holder) => KIND_NAMES[holder.kind] ?? "" },
  { title: "Role", value: (holder) => ROLES[holder.role] || "–" },
];

const TOKENS: Column<pb.JoinToken>[] = [
  { title: "ID", value: (token) => token.hash },
  ...HOLDER,
  numeric("Uses left", (token) => token.uses_left, String),
  numeric("Expires", (token) => token.expires_unix_ms, dateTime),
  controls(
    (token) => token.hash,
    (token) => [action("Delete", rightOverHolder(token), () => deleteToken(token))],
  ),
];

const CREDENTIALS: Column<pb.Credential>[] = [
  ...HOLDER,
  numeric("Enrolled", (holder) => holder.enrolled_unix_ms, dateTime),
  controls(
    (holder) => holder.name,
    (holder) => [holder.kind !== MDM && action("Revoke", rightOverHolder(holder), () => revoke(holder))],
  ),
];

export function Tokens({ cluster }: { cluster: Cluster }) {
  const { data, error } = useQuery(cluster, { security_status: {} });
  if (error && !data) return <Alert message={error} />;
  return (
    <>
      <Table
        title="Join tokens"
        noun="tokens"
        rows={data?.security?.tokens}
        columns={TOKENS}
        rowKey={(token) => token.hash}
        actions={[action("Create token", "secure", () => createToken(cluster))]}
      />
      <Table
        title="Enrolled nodes and scripts"
        noun="credentials"
        rows={data?.security?.credentials.filter((holder) => !holder.revoked)}
        columns={CREDENTIALS}
        rowKey={(holder) => holder.key}
      />
    </>
  );
}
