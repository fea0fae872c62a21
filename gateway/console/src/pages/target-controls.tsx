// SPDX-License-Identifier: MIT
// The operator's controls of a published volume, or of the target of a host group.
import { useState } from "preact/hooks";
import { get, post, usePoll } from "../api";
import { act, type Resource } from "../attributes";
import * as field from "../fields";
import { plural } from "../format";
import { prompt } from "../forms";
import type { Id, Named } from "../model";
import type * as v1 from "../v1";
import { Alert } from "../widgets";
import { confirm } from "./common-prompts";

const POLL_MS = 2500;

interface ReservationState {
  type: string;
  reserved_by: string | null;
  registrations: { initiator: string; key: string; holder: boolean }[];
}

/** A published volume, or a host group. */
interface Unit extends Named {
  resource: Resource;
}

export const move = ({ resource, id, name }: Unit, nodes: v1.TargetNode[], pinnedTo: Id | null) =>
  prompt({
    title: `Owner of ${name}`,
    verb: "Save",
    edits: true,
    text: "Hosts with multipath follow the move.",
    fields: {
      node_id: field.choice("Target node", [["", "Automatic"], ...field.named(nodes)], { current: pinnedTo ?? "" }),
    },
    submit: ({ node_id }) => (node_id ? act(resource, id, "move", { node_id }) : act(resource, id, "unpin")),
  });

export const suspend = ({ resource, id, name }: Unit) =>
  confirm(
    `Suspend ${name}?`,
    "Suspend",
    "I/O fails until you resume it, so unmount it first. Its hosts, secrets, LUN and limits stay.",
    () => act(resource, id, "suspend"),
  );

export const resume = ({ resource, id, name }: Unit) =>
  prompt({
    title: `Resume ${name}`,
    verb: "Resume",
    fields: {
      access: field.choice("Access", [
        ["", "As before"],
        ["read-only", "Read-only"],
        ["writable", "Writable"],
      ]),
    },
    submit: ({ access }) => act(resource, id, "resume", access ? { access } : {}),
  });

export const isReserved = (target: v1.Target) => target.reservation_keys > 0 || !!target.reserved_by;

const loadReservations = (volume: Id) => get<ReservationState>(`targets/${volume}/reservations`);

export async function clearReservations({ id: volume, name }: Named) {
  const { registrations, reserved_by } = await loadReservations(volume);
  const holders = [...registrations.map(({ initiator }) => initiator), ...(reserved_by ? [reserved_by] : [])];
  return prompt({
    title: `Clear reservations of ${name}?`,
    verb: "Clear",
    danger: true,
    operation: "clearTargetReservations",
    text: "Stop that software first, or choose a host that is gone.",
    fields: {
      initiator: field.choice("Of", [["", "All hosts"], ...holders.map((name): field.Option<string> => [name, name])]),
      confirmation: field.confirmation("volume", name),
    },
    submit: ({ initiator }) => post(`targets/${volume}/actions/clear-reservations`, initiator ? { initiator } : {}),
  });
}

function Keys({ volume }: { volume: Id }) {
  const { data, error } = usePoll(`reservations ${volume}`, POLL_MS, () => loadReservations(volume));
  return (
    <>
      <Alert message={error?.message} />
      {data && <p>Reservation: {data.reserved_by ? `SCSI-2, held by ${data.reserved_by}` : data.type}</p>}
      {data?.registrations.map(({ initiator, key, holder }) => (
        <p key={initiator} class="wrap">
          {initiator}: key {key}
          {holder && " (holder)"}
        </p>
      ))}
    </>
  );
}

/** The keys are loaded only while they are shown. */
export function Reservations({ unit }: { unit: v1.Target }) {
  const [open, setOpen] = useState(false);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>Reservations: {plural(unit.reservation_keys, "key")}</summary>
      {open && <Keys volume={unit.volume_id} />}
    </details>
  );
}
