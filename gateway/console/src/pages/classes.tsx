// SPDX-License-Identifier: MIT
// Service classes, and the quotas that tenants have for them.
import { act, creation, settings } from "../attributes";
import * as field from "../fields";
import { bytes, count, exactDuration, rate } from "../format";
import { action, Actions, prompt } from "../forms";
import { groupBy, hasFeature, isSnapshot, nameOf, type Cluster, type PageProps } from "../model";
import { CLASS, TENANT } from "../resources";
import { controls, numeric, Table, type Column } from "../table";
import type * as v1 from "../v1";
import { Card, Item, Message } from "../widgets";
import { confirm, remove, rename } from "./common-prompts";

const rates = (iops: number | null, bandwidth: number | null, suffix = "") =>
  [iops && `${count(iops)} IOPS${suffix}`, bandwidth && `${rate(bandwidth)}${suffix}`].filter(Boolean);

const limits = (each: v1.Class) =>
  rates(each.iops_limit, each.bandwidth_limit_bytes)
    .concat(rates(each.iops_per_gib, each.bandwidth_per_gib_bytes, " per GiB"))
    .join(", ") || "None";

function burst(each: v1.Class) {
  const text = rates(each.burst_iops, each.burst_bandwidth_bytes).join(", ");
  return text ? `${text} for ${exactDuration(each.burst_seconds)}` : "None";
}

const create = () =>
  creation(CLASS, { title: "Create a class", text: "A minimum needs a guarantee budget in the pool's settings." });

const edit = ({ id, name }: v1.Class) =>
  settings(CLASS, id, { title: `Settings of ${name}`, text: "Changes apply to all its volumes at once." });

export function Classes({ cluster }: PageProps) {
  const enabled = hasFeature(cluster, "classes");
  const members = groupBy(cluster.volumes, (volume) => (isSnapshot(volume) ? null : volume.class_id));
  const columns: Column<v1.Class>[] = [
    { title: "Name", value: (each) => each.name },
    numeric("Minimum IOPS", (each) => each.min_iops ?? 0, count),
    numeric("Weight", (each) => each.weight, count),
    { title: "Limits", value: limits, class: "wrap" },
    { title: "Burst", value: burst, class: "wrap" },
    numeric("Volumes", (each) => members.get(each.id)?.length ?? 0, count),
    controls(
      (each) => each.name,
      (each) => [
        action("Edit", "administer", () => edit(each)),
        action("Rename", "administer", () => rename(CLASS, each)),
        action("Remove", "administer", () => remove(CLASS, each, "No volume or pool may use it.")),
      ],
    ),
  ];
  return (
    <>
      {!enabled && (
        <p class="notice warn">
          <Message text="Classes are available after `ashlar system upgrade`." />
        </p>
      )}
      <Table
        noun="classes"
        empty="A class gives its volumes limits, bursts, a weight or guaranteed IOPS."
        rows={cluster.classes}
        columns={columns}
        rowKey={(each) => each.id}
        actions={[enabled && action("Create class", "administer", create, { primary: true })]}
      />
    </>
  );
}

const setQuota = (tenant: v1.Tenant, classes: v1.Class[], quota?: v1.ClassQuota) =>
  prompt({
    title: `Class quota of ${tenant.name}`,
    verb: "Save",
    fields: {
      class_id: field.pick("Class", field.named(classes)),
      max_volumes: field.number("Volume limit", { current: quota?.max_volumes ?? 0, zero: "No limit" }),
      quota_bytes: field.size("Quota", { current: quota?.quota_bytes ?? 0, zero: "No limit" }),
    },
    submit: ({ class_id, max_volumes, quota_bytes }) =>
      act(TENANT, tenant.id, "set-class-quota", {
        class_id,
        max_volumes: max_volumes || null,
        quota_bytes: quota_bytes || null,
      }),
  });

const outOf = (used: number | null, limit: number | null, format: (value: number) => string) =>
  format(used ?? 0) + (limit === null ? "" : ` of ${format(limit)}`);

interface Props {
  cluster: Cluster;
  tenant: v1.Tenant;
}

function ClassQuota({ cluster, tenant, quota }: Props & { quota: v1.ClassQuota }) {
  const { class_id } = quota;
  const name = nameOf(cluster, class_id);
  const only = cluster.classes.filter(({ id }) => id === class_id);
  const withdraw = () =>
    confirm(`Withdraw ${name} from ${tenant.name}?`, "Withdraw", "Existing volumes keep the class.", () =>
      act(TENANT, tenant.id, "remove-class-quota", { class_id }),
    );
  const actions = [
    action("Change", "administer", () => setQuota(tenant, only, quota)),
    action("Withdraw", "administer", withdraw),
  ];
  return (
    <Item title={name} aside={<Actions of={name} list={actions} />}>
      <span class="muted">
        {outOf(quota.volume_count, quota.max_volumes, count)} volumes,{" "}
        {outOf(quota.provisioned_bytes, quota.quota_bytes, bytes)} provisioned.
      </span>
    </Item>
  );
}

export function ClassQuotas({ cluster, tenant }: Props) {
  const others = cluster.classes.filter(({ id }) => !tenant.class_quotas.some(({ class_id }) => class_id === id));
  const add = others.length > 0 && action("Allow class", "administer", () => setQuota(tenant, others));
  return (
    <Card title="Classes" aside={<Actions list={[add]} />}>
      {!tenant.class_quotas.length && <p class="muted">New volumes get the default class of their pool.</p>}
      {tenant.class_quotas.map((quota) => (
        <ClassQuota key={quota.class_id} {...{ cluster, tenant, quota }} />
      ))}
    </Card>
  );
}
