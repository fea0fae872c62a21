// SPDX-License-Identifier: MIT
// LDAP directories and their grants.
import { del, getSlowly } from "../api";
import { creation, editor, pathOf, type Style } from "../attributes";
import * as field from "../fields";
import { action, Actions, prompt } from "../forms";
import { byId, groupBy, type Cluster } from "../model";
import { useAll } from "../query";
import { DIRECTORY, DIRECTORY_GRANT } from "../resources";
import { controls, numeric, Table, tenantColumn, text, type Column } from "../table";
import type * as v1 from "../v1";
import { Alert, Badge, Card, Item } from "../widgets";
import { confirm, remove } from "./common-prompts";
import { grantable } from "./tokens";

/** Browsers would fill a field named "password" with the operator's own. */
const password = (hint: string, empty?: string): Style => ({
  parts: {
    fields: { newPassword: { ...field.password("Bind password", 1, empty), hint } },
    value: ({ newPassword }) => newPassword,
  },
});

const add = () =>
  creation(DIRECTORY, {
    title: "Add a directory",
    verb: "Add",
    text: "Its users can sign in once one of their groups has a grant.",
    styles: { password: password("Of the service account.") },
  });

const edit = ({ id, name }: v1.Directory) =>
  editor(DIRECTORY, id, undefined, {
    title: `Edit ${name}`,
    styles: { password: password("Needed to change the URLs, the CA certificates or the bind DN.", "Unchanged") },
  });

const Steps = ({ steps }: Pick<v1.DirectoryTest, "steps">) => (
  <>
    {[...groupBy(steps, (step) => step.url)].map(([url, ofServer]) => (
      <Item key={url} title={url}>
        {ofServer.map(({ step, ok, detail }, index) => (
          <p key={index} class="wrap">
            <Badge state={ok ? "passed" : "failed"} /> <strong>{step}</strong>: {detail}
          </p>
        ))}
      </Item>
    ))}
  </>
);

const test = ({ id, name }: v1.Directory) =>
  prompt({
    title: `Test ${name}`,
    verb: "Test",
    text: "The MDM leader tries the steps of a login on each server. It needs no user's password.",
    fields: { user: field.text("User to look up", { empty: "None" }) },
    submit: async ({ user }) => {
      const { steps } = await getSlowly<v1.DirectoryTest>(`${pathOf(DIRECTORY, id)}/test`, { user: user || undefined });
      return { result: <Steps steps={steps} /> };
    },
  });

const grant = (cluster: Cluster, directories: v1.Directory[]) =>
  creation(DIRECTORY_GRANT, {
    title: "Give a group a role",
    verb: "Grant",
    styles: {
      directory_id: { field: field.pick("Directory", field.named(directories)) },
      role: {
        field: field.choice(
          "Role",
          grantable(cluster).filter(([role]) => role !== "SuperUser"),
        ),
      },
    },
  });

const revoke = ({ id, group_dn, role }: v1.DirectoryGrant) =>
  confirm(
    `Revoke ${role}?`,
    "Revoke",
    `This ends the sessions of those who have the role through ${group_dn}, which may include yours.`,
    () => del(pathOf(DIRECTORY_GRANT, id)),
    true,
  );

function Grants({ cluster, directories }: { cluster: Cluster; directories: v1.Directory[] }) {
  const { data, error } = useAll<v1.DirectoryGrant>(DIRECTORY_GRANT.plural);
  const columns: Column<v1.DirectoryGrant>[] = [
    numeric("Priority", (row) => row.priority, String),
    text("Directory", (row) => byId(directories, row.directory_id)?.name ?? "–"),
    text("Group", (row) => row.group_dn, "wrap"),
    text("Role", (row) => row.role),
    ...tenantColumn(cluster),
    controls(
      (row) => row.group_dn,
      (row) => [action("Revoke", "secure", () => revoke(row))],
    ),
  ];
  if (error && !data) return <Alert message={error} />;
  return (
    <Table
      title="Directory grants"
      noun="grants"
      rows={data}
      columns={columns}
      rowKey={(row) => row.id}
      actions={[action("Add grant", "secure", () => grant(cluster, directories))]}
    />
  );
}

function Directory({ directory }: { directory: v1.Directory }) {
  const { name, error, urls, base_dn } = directory;
  const actions = [
    action("Test", "users", () => test(directory)),
    action("Edit", "secure", () => edit(directory)),
    action("Remove", "secure", () => remove(DIRECTORY, directory)),
  ];
  return (
    <Item
      title={[name, " ", !!error && <Badge key="state" state="unreachable" />]}
      aside={<Actions of={name} list={actions} />}
    >
      <p class="muted wrap">
        Users below {base_dn} sign in as USER@{name}. Servers: {urls.join(", ")}
      </p>
      <Alert message={error && `Server ${error}`} />
    </Item>
  );
}

export function Directories({ cluster }: { cluster: Cluster }) {
  const { data, error } = useAll<v1.Directory>(DIRECTORY.plural);
  return (
    <>
      <Card title="Directories" aside={<Actions list={[action("Add directory", "secure", add)]} />}>
        <Alert message={error} />
        {data?.length === 0 && <p class="muted">Add one to let users of LDAP or Active Directory sign in.</p>}
        {data?.map((directory) => (
          <Directory key={directory.id} directory={directory} />
        ))}
      </Card>
      {!!data?.length && <Grants cluster={cluster} directories={data} />}
    </>
  );
}
