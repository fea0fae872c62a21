// SPDX-License-Identifier: MIT
// The operations that the MDM runs.
import { post } from "../api";
import { capitalize, dateTime } from "../format";
import { action, Actions } from "../forms";
import { displayName, hasFeature, type Cluster, type Id, type PageProps } from "../model";
import { useAll, useGet } from "../query";
import { badge, Table, text, type Column } from "../table";
import type * as v1 from "../v1";
import { Alert, Back, Badge, Card, Facts, Item, Link, Message } from "../widgets";
import { confirm } from "./common-prompts";
import { EventsOf } from "./events";
import { enableFeatures, restart, upgrade } from "./rolling-prompts";

const TITLES = {
  "device-replacement": "Replacement of device",
  "server-replacement": "Replacement of server",
  restart: "Restart of",
  upgrade: "Upgrade of",
  "maintenance-entry": "Start of the maintenance of server",
  "maintenance-exit": "End of the maintenance of server",
  "server-removal": "Removal of server",
};

const titleOf = ({ kind, subject }: v1.ClusterOperation) => `${TITLES[kind]} ${displayName(subject)}`;

function controlsOf({ id, kind, state }: v1.ClusterOperation) {
  const right = kind === "server-replacement" || kind === "server-removal" ? "superuser" : "backend";
  const rolling = kind === "restart" || kind === "upgrade";
  const stops = rolling ? "The current server leaves maintenance, and is released." : undefined;
  const control = (label: string, verb: string, effect: string) =>
    action(label, right, () =>
      confirm(`${capitalize(verb)} operation ${id}?`, label, effect, () =>
        post(`cluster-operations/${id}/actions/${verb}`),
      ),
    );
  return [
    state === "running" &&
      control("Pause", "pause", stops ?? "No further step starts. A drain that has begun continues."),
    state === "paused" && control("Resume", "resume", "A step that was refused is tried again."),
    (state === "running" || state === "paused") &&
      control("Cancel operation", "cancel", `${stops ?? "Its drain stops."} Steps that are done are not undone.`),
  ];
}

function Details({ cluster, id }: { cluster: Cluster; id: Id }) {
  const { data: operation, error } = useGet<v1.ClusterOperation>(`cluster-operations/${id}`);
  const remark = (step: v1.OperationStep, index: number) =>
    index === operation?.steps_done ? (operation.reason ?? operation.waiting) : step.note;
  return (
    <>
      <Back to="operations" />
      <Alert message={error} />
      {operation && (
        <Card title={titleOf(operation)} badge={operation.state} aside={<Actions list={controlsOf(operation)} />}>
          <Facts
            of={{
              [operation.kind === "upgrade" ? "Release" : "Replacement"]: operation.replacement,
              Started: dateTime(operation.started_unix_ms),
              By: operation.started_by,
              Ended: operation.ended_unix_ms && dateTime(operation.ended_unix_ms),
            }}
          />
          {operation.steps.map((step, index) => (
            <Item key={index} title={<Message text={step.description} />} aside={<Badge state={step.state} />}>
              {remark(step, index) && (
                <span class="muted">
                  <Message text={remark(step, index) ?? ""} />
                </span>
              )}
            </Item>
          ))}
        </Card>
      )}
      <EventsOf cluster={cluster} object={`operation:${id}`} />
    </>
  );
}

const COLUMNS: Column<v1.ClusterOperation>[] = [
  {
    title: "Operation",
    value: ({ id }) => Number(id),
    render: ({ id }) => <Link to="operations" id={id} name={`Operation ${id}`} />,
  },
  text("What", titleOf, "wrap"),
  badge("State", ({ state }) => state),
  text("Steps", ({ steps_done, step_count }) => `${steps_done} of ${step_count}`),
  { title: "Started", value: (each) => each.started_unix_ms, render: (each) => dateTime(each.started_unix_ms) },
  text("By", ({ started_by }) => started_by, "wrap"),
];

function History({ cluster }: { cluster: Cluster }) {
  const { data, error } = useAll<v1.ClusterOperation>("cluster-operations");
  return (
    <>
      <Actions
        list={[
          hasFeature(cluster, "agents") && action("Restart servers", "backend", restart),
          hasFeature(cluster, "agents") && action("Upgrade servers", "backend", () => upgrade(cluster)),
          action("Enable new features", "backend", enableFeatures),
        ]}
      />
      <Alert message={error} />
      {(data ?? !error) && <Table noun="operations" rows={data} columns={COLUMNS} rowKey={({ id }) => id} descending />}
    </>
  );
}

export const Operations = ({ cluster, id }: PageProps) =>
  id ? <Details cluster={cluster} id={id} /> : <History cluster={cluster} />;
