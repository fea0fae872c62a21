// SPDX-License-Identifier: MIT
// Tenants with their quotas, for the operator and as a tenant's own dashboard.
import { settingsAction } from "../attributes";
import { bytes, count } from "../format";
import { action, Actions } from "../forms";
import { byId, hasFeature, isSnapshot, isTenant, nameOf, type Cluster, type PageProps } from "../model";
import { TENANT } from "../resources";
import { factsOf, link, numeric, Table, type Column } from "../table";
import type * as v1 from "../v1";
import { Back, Card, Facts, Item, Link, Links, Message, Usage } from "../widgets";
import { ClassQuotas } from "./classes";
import { remove, rename } from "./common-prompts";
import * as prompts from "./tenant-prompts";

function counted(title: string, figures: (tenant: v1.Tenant) => (number | null)[]): Column<v1.Tenant> {
  const render = (tenant: v1.Tenant) => {
    const [used = null, limit = null] = figures(tenant);
    return (used === null ? "–" : count(used)) + (limit === null ? "" : ` of ${count(limit)}`);
  };
  return { title, value: (tenant) => figures(tenant)[0] ?? -1, render, class: "number" };
}

const total = (figure: "quota_bytes" | "provisioned_bytes") => (tenant: v1.Tenant) =>
  tenant.quotas.reduce((sum, quota) => sum + (quota[figure] ?? 0), 0);

const FACTS: Column<v1.Tenant>[] = [
  numeric("Provisioned", total("provisioned_bytes"), bytes),
  numeric("Quota", total("quota_bytes"), bytes),
  counted("Volumes", (tenant) => [tenant.volume_count, tenant.max_volumes]),
  counted("Snapshots", (tenant) => [tenant.snapshot_count, tenant.max_snapshots]),
  counted("Policies", (tenant) => [tenant.policy_count, tenant.max_policies]),
  counted("Host groups", (tenant) => [tenant.host_group_count, tenant.max_host_groups]),
];

interface Props {
  cluster: Cluster;
  tenant: v1.Tenant;
}

function Quota({ cluster, tenant, quota }: Props & { quota: v1.Quota }) {
  const { pool_id, quota_bytes, provisioned_bytes, deleted_bytes } = quota;
  const actions = [
    action("Change", "administer", () => prompts.changeQuota(cluster, tenant, quota)),
    action("Remove", "administer", () => prompts.removeQuota(cluster, tenant, quota)),
  ];
  return (
    <Item title={<Link to="pools" id={pool_id} />} aside={<Actions of={nameOf(cluster, pool_id)} list={actions} />}>
      <Usage used={provisioned_bytes} total={quota_bytes} />
      <span class="muted">
        {bytes(provisioned_bytes ?? 0)} of {bytes(quota_bytes)} provisioned.
        {!!deleted_bytes &&
          ` That includes ${bytes(deleted_bytes)} of deleted volumes, which count until they are purged.`}
      </span>
    </Item>
  );
}

function Quotas({ cluster, tenant }: Props) {
  const others = cluster.pools.filter((pool) => !tenant.quotas.some(({ pool_id }) => pool_id === pool.id));
  const add = others.length > 0 && action("Add quota", "administer", () => prompts.addQuota(cluster, tenant, others));
  return (
    <Card title="Quotas" aside={<Actions list={[add]} />}>
      {!tenant.quotas.length && <p class="muted">No volume can be created until an administrator adds a quota.</p>}
      {tenant.quotas.map((quota) => (
        <Quota key={quota.pool_id} {...{ cluster, tenant, quota }} />
      ))}
    </Card>
  );
}

function Objects({ cluster, tenant }: Props) {
  const own = (list: prompts.Owned[]) => list.filter((each) => each.tenant_id === tenant.id).map(({ id }) => id);
  const actions = [
    action("Assign", "administer", () => prompts.assign(cluster, tenant)),
    action("Release", "administer", () => prompts.release(cluster, tenant)),
  ];
  return (
    <Card title="Objects" aside={<Actions list={actions} />}>
      <Facts
        wide
        of={{
          Volumes: <Links to="volumes" ids={own(cluster.volumes.filter((volume) => !isSnapshot(volume)))} />,
          Clients: <Links to="clients" ids={own(cluster.sdcs)} />,
        }}
      />
      {!isTenant(cluster) && <p class="muted">Its users, API keys and directory grants are on the page Access.</p>}
    </Card>
  );
}

function Details({ cluster, tenant }: Props) {
  const actions = [
    action("Rename", "administer", () => rename(TENANT, tenant)),
    settingsAction(TENANT, "administer", tenant),
    action("Remove", "administer", () => remove(TENANT, tenant, "Only a tenant that owns nothing can be removed.")),
  ];
  return (
    <>
      <Card title={tenant.name} aside={<Actions list={actions} />}>
        <Facts
          of={{
            ...factsOf(FACTS, tenant),
            "Writable snapshots": tenant.charge_snapshots && "Count like clones",
            "Operator's snapshots": tenant.protect_snapshots && "Protected",
          }}
        />
      </Card>
      <Quotas {...{ cluster, tenant }} />
      {cluster.classes.length > 0 && <ClassQuotas {...{ cluster, tenant }} />}
      <Objects {...{ cluster, tenant }} />
    </>
  );
}

export function TenantDashboard({ cluster }: PageProps) {
  const tenant = byId(cluster.tenants, cluster.session.tenant_id);
  return tenant ? <Details {...{ cluster, tenant }} /> : null;
}

function prerequisite(cluster: Cluster) {
  if (!hasFeature(cluster, "tenants")) return "Tenants are available after `ashlar system upgrade`.";
  return cluster.security_mode !== "enforced" && "Tenants need enforced security. See `ashlar security --help`.";
}

export function Tenants({ cluster, id }: PageProps) {
  const tenant = byId(cluster.tenants, id);
  const missing = prerequisite(cluster);
  if (tenant)
    return (
      <>
        <Back to="tenants" />
        <Details {...{ cluster, tenant }} />
      </>
    );
  return (
    <>
      {missing && (
        <p class="notice warn">
          <Message text={missing} />
        </p>
      )}
      <Table
        noun="tenants"
        empty="A tenant has its own users, volumes and clients, within quotas, and sees nothing of the others."
        rows={cluster.tenants}
        columns={[link<v1.Tenant>("Name", cluster, "tenants", (row) => row.id), ...FACTS]}
        rowKey={(row) => row.id}
        actions={[!missing && action("Create tenant", "administer", prompts.createTenant, { primary: true })]}
      />
    </>
  );
}
