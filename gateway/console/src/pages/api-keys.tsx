// SPDX-License-Identifier: MIT
import { del } from "../api";
import { create, creation, pathOf } from "../attributes";
import * as field from "../fields";
import { dateTime } from "../format";
import { action, prompt } from "../forms";
import type { Cluster } from "../model";
import { useAll } from "../query";
import { API_KEY } from "../resources";
import { controls, numeric, Table, tenantColumn, type Column } from "../table";
import type * as v1 from "../v1";
import { Alert, Copyable } from "../widgets";
import { grantable, rightOver } from "./tokens";

/** A key has no right that its creator lacks. */
const creatable = (cluster: Cluster) =>
  grantable(cluster).filter(
    ([role]) => cluster.session.role !== "Security" || role === "Monitor" || role === "Security",
  );

const createKey = (cluster: Cluster) =>
  creation(API_KEY, {
    title: "Create an API key",
    styles: { role: { field: field.choice("Role", creatable(cluster)) } },
    send: async (body) => {
      const { key } = await create<{ key: string }>(API_KEY, body);
      return {
        result: (
          <>
            <p>Send this key as a bearer token. It is shown only once.</p>
            <Copyable label="API key" text={key} />
          </>
        ),
      };
    },
  });

const remove = ({ id, name }: v1.ApiKey) =>
  prompt({
    title: `Delete API key ${name}?`,
    verb: "Delete",
    danger: true,
    operation: "deleteApiKey",
    submit: () => del(pathOf(API_KEY, id)),
  });

function expiry(key: v1.ApiKey) {
  if (!key.expires_unix_s) return "Never";
  return key.expired ? "Expired" : dateTime(key.expires_unix_s * 1000);
}

const columns = (cluster: Cluster): Column<v1.ApiKey>[] => [
  { title: "Name", value: (key) => key.name },
  { title: "Role", value: (key) => key.role },
  ...tenantColumn(cluster),
  { title: "Created by", value: (key) => key.created_by },
  numeric("Created", (key) => key.created_unix_s * 1000, dateTime),
  { title: "Expires", value: expiry },
  controls(
    (key) => key.name,
    (key) => [action("Delete", rightOver(key.role), () => remove(key))],
  ),
];

export function ApiKeys({ cluster }: { cluster: Cluster }) {
  const { data, error } = useAll<v1.ApiKey>(API_KEY.plural);
  if (error && !data) return <Alert message={error} />;
  return (
    <Table
      title="API keys"
      noun="API keys"
      rows={data}
      columns={columns(cluster)}
      rowKey={(key) => key.id}
      actions={[action("Create API key", "users", () => createKey(cluster))]}
    />
  );
}
