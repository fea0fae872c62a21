// SPDX-License-Identifier: MIT
import { del } from "../api";
import { act, creation, pathOf, update, type Values } from "../attributes";
import * as field from "../fields";
import { action, Actions, prompt } from "../forms";
import { hasFeature, isOpen, may, type Cluster, type PageProps } from "../model";
import { useAll } from "../query";
import { SYSLOG_SERVER, USER } from "../resources";
import { controls, Table, tenantColumn, type Column } from "../table";
import type * as v1 from "../v1";
import { Alert, Badge, Card, Item, Message } from "../widgets";
import { ApiKeys } from "./api-keys";
import { Directories } from "./directories";
import { Encryption } from "./encryption";
import { grantable, rightOver, Tokens } from "./tokens";

const PASSWORD_FIELDS = { newPassword: field.password("Password", 8), repeated: field.password("Repeat it") };
const TEMPORARY = { label: "The user must change it at the first sign-in", initial: true };

const password = ({ newPassword, repeated }: Values) =>
  newPassword === repeated ? String(newPassword) : field.fail("The passwords differ.");

const createUser = (cluster: Cluster) =>
  creation(USER, {
    title: "Create a user",
    styles: {
      name: { field: field.text("Name", {}, (name) => field.checkName(name.replace("@", "."))) },
      role: { field: field.choice("Role", grantable(cluster)) },
      password: { parts: { fields: PASSWORD_FIELDS, value: password } },
      temporary_password: { ...TEMPORARY, hint: "" },
    },
  });

const ownAccount = (name: string): field.Field<string> => ({
  ...field.confirmation("user", name),
  hint: "This is your own account. If no other user can undo this, only root on an MDM's server can.",
});

const setRole = (cluster: Cluster, { id, name, role }: v1.User) =>
  prompt({
    title: `Role of ${name}`,
    verb: "Save",
    edits: true,
    fields: {
      role: field.choice("Role", grantable(cluster), { current: role }),
      own: field.when((texts) => name === cluster.session.name && texts.role !== role, ownAccount(name)),
    },
    submit: (values) => update(USER, id, { role: values.role }),
  });

const resetPassword = ({ id, name }: v1.User) =>
  prompt({
    title: `Reset the password of ${name}`,
    verb: "Reset password",
    text: "This ends all sessions of the user.",
    fields: { ...PASSWORD_FIELDS, temporary: field.checkbox(TEMPORARY.label, TEMPORARY) },
    submit: ({ temporary, ...typed }) =>
      act(USER, id, "reset-password", { password: password(typed), temporary_password: temporary }),
  });

const deleteUser = (cluster: Cluster, { id, name, directory_id }: v1.User) =>
  prompt({
    title: `Delete ${name}?`,
    verb: "Delete",
    danger: true,
    operation: "deleteUser",
    text: directory_id ? "The directory may admit them again." : undefined,
    fields: { own: field.onlyIf(name === cluster.session.name, ownAccount(name)) },
    submit: () => del(pathOf(USER, id)),
  });

function Users({ cluster }: { cluster: Cluster }) {
  const { data, error } = useAll<v1.User>(USER.plural);
  const columns: Column<v1.User>[] = [
    { title: "Name", value: (user) => user.name },
    { title: "Role", value: (user) => user.role },
    ...tenantColumn(cluster),
    {
      title: "Password",
      value: (user) => (user.directory_id ? "In the directory" : user.temporary_password ? "Temporary" : "Set"),
    },
    controls(
      (user) => user.name,
      (user) => [
        !user.directory_id && action("Role", rightOver(user.role), () => setRole(cluster, user)),
        !user.directory_id && action("Reset password", rightOver(user.role), () => resetPassword(user)),
        action("Delete", rightOver(user.role), () => deleteUser(cluster, user)),
      ],
    ),
  ];
  if (error && !data) return <Alert message={error} />;
  return (
    <Table
      title="Users"
      noun="users"
      rows={data}
      columns={columns}
      rowKey={(user) => user.id}
      actions={[action("Create user", "users", () => createUser(cluster), { primary: true })]}
    />
  );
}

const addSyslog = () =>
  creation(SYSLOG_SERVER, {
    title: "Add a syslog server",
    verb: "Add",
    text: "The MDM leader forwards events and audit records to it.",
  });

const removeSyslog = ({ id, address }: v1.SyslogServer) =>
  prompt({
    title: `Stop forwarding to ${address}?`,
    verb: "Remove",
    danger: true,
    operation: "deleteSyslogServer",
    submit: () => del(pathOf(SYSLOG_SERVER, id)),
  });

function Syslog() {
  const { data, error } = useAll<v1.SyslogServer>(SYSLOG_SERVER.plural);
  return (
    <Card title="Syslog servers" aside={<Actions list={[action("Add syslog server", "secure", addSyslog)]} />}>
      <Alert message={error} />
      {data?.length === 0 && <p class="muted">Events are not forwarded.</p>}
      {data?.map((server) => {
        const name = `${server.address} port ${server.port}`;
        return (
          <Item
            key={name}
            title={[name, " ", !!server.error && <Badge key="state" state="unreachable" />]}
            aside={<Actions of={name} list={[action("Remove", "secure", () => removeSyslog(server))]} />}
          >
            <span class="muted">
              {server.protocol.toUpperCase()}, facility {server.facility}. <Message text={server.error ?? ""} />
            </span>
          </Item>
        );
      })}
    </Card>
  );
}

export function Access({ cluster }: PageProps) {
  if (cluster.outage) return <Alert message="Users, tokens and syslog servers need an MDM leader." />;
  return (
    <>
      {cluster.security_mode !== "enforced" && (
        <p class="notice warn">
          <Message
            text="Security is not enforced: anyone who reaches the cluster can manage it and read its data. See
              `ashlar security --help`."
          />
        </p>
      )}
      {!isOpen(cluster) && may(cluster, "users") && <Users cluster={cluster} />}
      {!isOpen(cluster) && may(cluster, "users") && <ApiKeys cluster={cluster} />}
      {!isOpen(cluster) && may(cluster, "users") && hasFeature(cluster, "directories") && (
        <Directories cluster={cluster} />
      )}
      {!isOpen(cluster) && <Encryption cluster={cluster} />}
      <Syslog />
      {!isOpen(cluster) && <Tokens cluster={cluster} />}
    </>
  );
}
