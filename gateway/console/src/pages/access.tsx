// SPDX-License-Identifier: MIT
import { change, hex } from "../api";
import { creation, type Values } from "../attributes";
import * as field from "../fields";
import { action, Actions, prompt } from "../forms";
import { isOpen, may, type Cluster, type PageProps } from "../model";
import type * as pb from "../proto";
import { useQuery } from "../query";
import { SYSLOG_SERVER, USER } from "../resources";
import { controls, Table, type Column } from "../table";
import { Alert, Badge, Card, Item, Message } from "../widgets";
import { ApiKeys } from "./api-keys";
import { Encryption } from "./encryption";
import { grantable, rightOver, ROLES, Tokens } from "./tokens";

const PASSWORD_FIELDS = { newPassword: field.password("Password", 8), repeated: field.password("Repeat it") };
const TEMPORARY = { label: "The user must change it at the first login", initial: true };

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
  hint: "This is your own account. If no other user can undo this, only root on an MDM host can.",
});

const setRole = (cluster: Cluster, { name, role }: pb.User) =>
  prompt({
    title: `Role of ${name}`,
    verb: "Save",
    edits: true,
    fields: {
      role: field.choice("Role", grantable(cluster), { current: ROLES[role] }),
      own: field.when((texts) => name === cluster.user.name && texts.role !== ROLES[role], ownAccount(name)),
    },
    submit: (values) => change({ access: { op: "ACCESS_USER_SET", user: { name, role: ROLES.indexOf(values.role) } } }),
  });

const resetPassword = ({ name }: pb.User) =>
  prompt({
    title: `Reset the password of ${name}`,
    verb: "Reset password",
    text: "This ends all sessions of the user.",
    fields: { ...PASSWORD_FIELDS, temporary: field.checkbox(TEMPORARY.label, TEMPORARY) },
    submit: ({ temporary, ...typed }) =>
      change({ access: { op: "ACCESS_USER_SET", user: { name, temporary }, password: hex(password(typed)) } }),
  });

const deleteUser = (cluster: Cluster, { name }: pb.User) =>
  prompt({
    title: `Delete ${name}?`,
    verb: "Delete",
    danger: true,
    text: "This ends all sessions of the user.",
    fields: { own: field.onlyIf(name === cluster.user.name, ownAccount(name)) },
    submit: () => change({ access: { op: "ACCESS_USER_DELETE", user: { name } } }),
  });

function Users({ cluster }: { cluster: Cluster }) {
  const { data, error } = useQuery(cluster, { access_query: { list: "LIST_USERS" } });
  const columns: Column<pb.User>[] = [
    { title: "Name", value: (user) => user.name },
    { title: "Role", value: (user) => ROLES[user.role] ?? "" },
    { title: "Password", value: (user) => (user.temporary ? "Temporary" : "Set") },
    controls(
      (user) => user.name,
      (user) => [
        action("Role", rightOver(user.role), () => setRole(cluster, user)),
        action("Reset password", rightOver(user.role), () => resetPassword(user)),
        action("Delete", rightOver(user.role), () => deleteUser(cluster, user)),
      ],
    ),
  ];
  if (error && !data) return <Alert message={error} />;
  return (
    <Table
      title="Users"
      noun="users"
      rows={data?.access?.users}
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

const removeSyslog = ({ address, port }: pb.SyslogTarget) =>
  prompt({
    title: `Stop forwarding to ${address}?`,
    verb: "Remove",
    danger: true,
    submit: () => change({ access: { op: "ACCESS_SYSLOG_REMOVE", syslog: { address, port } } }),
  });

function Syslog({ cluster }: { cluster: Cluster }) {
  const { data, error } = useQuery(cluster, { access_query: { list: "LIST_SYSLOG" } });
  return (
    <Card title="Syslog servers" aside={<Actions list={[action("Add syslog server", "secure", addSyslog)]} />}>
      <Alert message={error} />
      {data?.access?.syslog.length === 0 && <p class="muted">Events are not forwarded.</p>}
      {data?.access?.syslog.map((server) => {
        const name = `${server.address} port ${server.port}`;
        return (
          <Item
            key={name}
            title={[name, " ", !!server.error && <Badge key="state" state="unreachable" />]}
            aside={<Actions of={name} list={[action("Remove", "secure", () => removeSyslog(server))]} />}
          >
            <span class="muted">
              {server.tcp ? "TCP" : "UDP"}, facility {server.facility}. <Message text={server.error} />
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
      {cluster.map.system?.security_mode !== "SECURITY_ENFORCED" && (
        <p class="notice warn">
          <Message
            text="Security is not enforced: anyone who reaches the cluster can manage it and read its data. See
              `ashlar security --help`."
          />
        </p>
      )}
      {!isOpen(cluster) && may(cluster, "users") && <Users cluster={cluster} />}
      {!isOpen(cluster) && may(cluster, "users") && <ApiKeys cluster={cluster} />}
      {!isOpen(cluster) && <Encryption cluster={cluster} />}
      <Syslog cluster={cluster} />
      {!isOpen(cluster) && <Tokens cluster={cluster} />}
    </>
  );
}
