// SPDX-License-Identifier: MIT
import { del, getAll, post } from "../api";
import { create, creation, pathOf, type Values } from "../attributes";
import * as field from "../fields";
import { dateTime } from "../format";
import { action, prompt, type Outcome } from "../forms";
import { isOpen, may, type Cluster, type Right } from "../model";
import { useLeader } from "../query";
import { JOIN_TOKEN } from "../resources";
import { controls, numeric, Table, type Column } from "../table";
import type * as v1 from "../v1";
import { Alert, Copyable, Message } from "../widgets";

const KINDS = {
  mdm: "MDM",
  sds: "SDS",
  sdc: "Client",
  gateway: "Gateway",
  script: "Script",
  sdr: "Replication daemon",
  server: "Server",
  client: "Hypervisor",
};
const USES: Record<string, string> = {
  script: "`ashlar security join --token-file -`",
  server: "`ashlar join --token -`",
  client: "`ashlar join --token -`",
};
const ROLES = "Monitor FrontendConfig BackendConfig Configure Administrator Security SuperUser".split(" ");

/** What it takes to grant a role, or to change its holder. */
export const rightOver = (role: string): Right =>
  ROLES.indexOf(role) <= ROLES.indexOf("Configure") ? "users" : role === "SuperUser" ? "superuser" : "secure";

export const grantable = (cluster: Cluster) =>
  ROLES.filter((role) => may(cluster, rightOver(role))).map((role): field.Option<string> => [role, role]);

const rightOverHolder = ({ kind, role }: { kind: string; role?: string | null }): Right =>
  kind === "mdm" || role === "SuperUser" ? "superuser" : "secure";

export async function mint(terms: Values): Promise<Outcome> {
  const minted = await create<{ token: string }>(JOIN_TOKEN, terms);
  const use = USES[terms.kind as string] ?? "`ashlar token install`";
  return {
    note: minted.note,
    result: (
      <>
        <p>
          <Message text={`Run ${use} on that machine and paste this join token. It is shown only once.`} />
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
  Object.entries(KINDS).filter(([kind]) => may(cluster, rightOverHolder({ kind })));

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

const deleteToken = ({ id, short_id }: v1.JoinToken) =>
  prompt({
    title: `Delete token ${short_id}?`,
    verb: "Delete",
    danger: true,
    operation: "deleteJoinToken",
    submit: () => del(pathOf(JOIN_TOKEN, id)),
  });

const revoke = ({ id, name }: v1.Credential) =>
  prompt({
    title: `Revoke ${name}?`,
    verb: "Revoke",
    danger: true,
    operation: "revokeCredential",
    fields: { confirmation: field.confirmation("holder's", name) },
    submit: () => post(`credentials/${id}/actions/revoke`),
  });

const HOLDER: Column<v1.JoinToken | v1.Credential>[] = [
  { title: "Name", value: (holder) => holder.name ?? "Any" },
  { title: "Kind", value: (holder) => KINDS[holder.kind] },
  { title: "Role", value: (holder) => holder.role ?? "–" },
];

const TOKENS: Column<v1.JoinToken>[] = [
  { title: "ID", value: (token) => token.short_id },
  ...HOLDER,
  numeric("Uses left", (token) => token.uses_left, String),
  numeric("Expires", (token) => token.expires_unix_ms, dateTime),
  controls(
    (token) => token.short_id,
    (token) => [action("Delete", rightOverHolder(token), () => deleteToken(token))],
  ),
];

const CREDENTIALS: Column<v1.Credential>[] = [
  ...HOLDER,
  numeric("Enrolled", (holder) => holder.enrolled_unix_ms, dateTime),
  controls(
    (holder) => holder.name,
    (holder) => [holder.kind !== "mdm" && action("Revoke", rightOverHolder(holder), () => revoke(holder))],
  ),
];

export function Tokens({ cluster }: { cluster: Cluster }) {
  const { data, error } = useLeader("tokens", () =>
    Promise.all([getAll<v1.JoinToken>(JOIN_TOKEN.plural), getAll<v1.Credential>("credentials")]),
  );
  if (error && !data) return <Alert message={error} />;
  return (
    <>
      <Table
        title="Join tokens"
        noun="tokens"
        rows={data?.[0]}
        columns={TOKENS}
        rowKey={(token) => token.short_id}
        actions={[action("Create token", "secure", () => createToken(cluster))]}
      />
      <Table
        title="Enrolled nodes and scripts"
        noun="credentials"
        rows={data?.[1].filter((holder) => holder.state !== "revoked")}
        columns={CREDENTIALS}
        rowKey={(holder) => holder.id}
      />
    </>
  );
}
