// SPDX-License-Identifier: MIT
import { send } from "../api";
import * as field from "../fields";
import { bytes, capitalize, count } from "../format";
import { prompt } from "../forms";
import type * as v1 from "../v1";
import { Facts, Message } from "../widgets";

const LEVEL_MAX = 9;

function Result({ of }: { of: v1.Estimate }) {
  const raw = (size: number) =>
    bytes(size) + (of.written_bytes ? `, ${(size / of.written_bytes).toFixed(2)} times the data` : "");
  return (
    <>
      <Facts
        of={{
          "Written data": bytes(of.written_bytes),
          "Raw space now": raw(of.current_bytes),
          "Raw space once cold": raw(of.predicted_bytes),
          "Sampling error": bytes(of.margin_bytes),
          "In shards": bytes(of.shard_bytes),
          Mirrored: bytes(of.mirrored_bytes),
          "Thick or sealing off": !!of.exempt_bytes && bytes(of.exempt_bytes),
          "Data that fits now": bytes(of.current_fits_bytes),
          "With these settings": `${bytes(of.predicted_fits_bytes)}, at ${of.predicted_spare_percent}% spare`,
          "Sampled chunks": `${count(of.sampled_chunks)} of ${count(of.chunks)}`,
        }}
      />
      {of.notes.map((note) => (
        <p key={note} class="notice warn">
          <Message text={`${capitalize(note)}.`} />
        </p>
      ))}
    </>
  );
}

export const estimate = (pool: v1.Pool) =>
  prompt({
    title: `Estimate the space of ${pool.name}`,
    text: "The servers sample the pool's data, and predict its raw space with these settings. Nothing is changed.",
    verb: "Estimate",
    fields: {
      erasure_code: field.text("Erasure code", { initial: pool.erasure_code ?? "", empty: "Off", hint: "Such as 4+2" }),
      compression: field.choice(
        "Compression",
        [
          ["zstd", "zstd"],
          ["off", "Off"],
        ],
        { initial: "zstd" },
      ),
      compression_level: field.number("Compression level", { initial: pool.compression_level, max: LEVEL_MAX }),
    },
    submit: async (settings, _, report) => {
      let last: v1.Estimate | undefined;
      while (!last?.done) {
        const body = { ...settings, erasure_code: settings.erasure_code || "off", estimate: last?.estimate };
        last = (await send(`pools/${pool.id}/actions/estimate`, body)) as v1.Estimate;
        const text = last.waiting ? `Waiting for ${last.waiting}` : `${count(last.sampled_chunks)} chunks read`;
        // The sample grows until it is precise enough, so its final size is unknown.
        report({ text, done: last.sampled_chunks, total: 2 * last.sampled_chunks + 1 });
      }
      return { result: <Result of={last} /> };
    },
  });
