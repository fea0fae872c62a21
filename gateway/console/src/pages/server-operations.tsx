// SPDX-License-Identifier: MIT
// Maintenance and removal of a whole server. The MDM runs each as an operation.
import { get, post, send } from "../api";
import * as field from "../fields";
import { action, prompt } from "../forms";
import type * as v1 from "../v1";
import { Message } from "../widgets";

async function start({ id }: v1.Server, name: string, body: object) {
  const operation = await post<v1.ClusterOperation>(`servers/${id}/actions/${name}`, body);
  location.hash = `operations/${operation.id}`;
}

async function enter(server: v1.Server) {
  const { effects } = await get<v1.StopCheck>(`servers/${server.id}/can-stop`);
  return prompt({
    title: `Put ${server.name} into maintenance?`,
    verb: "Enter maintenance",
    danger: true,
    text: `Its I/O, targets and the MDM leadership move to other servers. Stop it only once the operation has
      succeeded.${effects ? ` While it is stopped, ${effects}.` : ""}`,
    fields: {
      protected: field.choice("Mode", [
        [false, "Instant: its data has a replica less meanwhile"],
        [true, "Protected: build an extra replica first"],
      ]),
      force: field.checkbox("Force", { hint: "Needed if another fault unit is in maintenance." }),
    },
    submit: (values) => start(server, "enter-maintenance", values),
  });
}

const exit = (server: v1.Server) =>
  prompt({
    title: `Return ${server.name} to service?`,
    verb: "Exit maintenance",
    text: "The operation waits for its daemons, and resynchronizes its replicas.",
    fields: {
      force: field.checkbox("Do not wait for its daemons", { hint: "A missing SDS is rebuilt elsewhere." }),
    },
    submit: (values) => start(server, "exit-maintenance", values),
  });

/** The MDM's plan, or its refusal, which the checkbox may lift. */
async function planOf({ id }: v1.Server) {
  try {
    const { steps } = (await send(`servers/${id}/actions/plan-removal`, {})) as { steps: string[] };
    return (
      <ol>
        {steps.map((step) => (
          <li key={step}>
            <Message text={step} />
          </li>
        ))}
      </ol>
    );
  } catch (error) {
    return (
      <p class="notice warn">
        <Message text={(error as Error).message} />
      </p>
    );
  }
}

const remove = async (server: v1.Server) =>
  prompt({
    title: `Remove server ${server.name}?`,
    verb: "Remove",
    danger: true,
    operation: "removeServer",
    text: await planOf(server),
    fields: {
      force: field.checkbox("Do not drain its SDS", { hint: "Its data has a replica less until it is rebuilt." }),
      confirmation: field.confirmation("server", server.name),
    },
    submit: ({ force }) => start(server, "remove", { force }),
  });

export const maintenanceAction = (server: v1.Server) =>
  server.maintenance
    ? action("Exit maintenance", "backend", () => exit(server))
    : server.state !== "down" && action("Enter maintenance", "backend", () => enter(server));

export const removalAction = (server: v1.Server) => action("Remove server", "superuser", () => remove(server));
