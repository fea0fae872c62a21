// SPDX-License-Identifier: MIT
// Searches SECTIONS with Lunr. Its query syntax is not used, so that options and pasted messages are plain words.
"use strict";

const SHOWN = 30;
const EXCERPT_LENGTH = 240;
const FOLDER_WEIGHTS = { failures: 1.5, internals: 0.4, project: 0.4 };

lunr.tokenizer.separator = /\W+/;
const index = lunr(function () {
  this.field("title", { boost: 4 });
  this.field("page", { boost: 2 });
  this.field("text");
  SECTIONS.forEach((section, id) => {
    this.add({ ...section, id }, { boost: FOLDER_WEIGHTS[section.location.split("/")[0]] });
  });
});

/** Favours sections with more of the words. If none has any, the words count as prefixes. */
function search(text) {
  const words = lunr.tokenizer(text).filter(lunr.stopWordFilter).map(String);
  const find = (options) =>
    index
      .query((query) => query.term(words, options))
      .map(({ ref, score, matchData }) => ({ ...SECTIONS[ref], score, stems: Object.keys(matchData.metadata) }));
  if (!words.length) return [];
  const hits = find({}).sort((a, b) => b.score * b.stems.length - a.score * a.stems.length);
  return hits.length ? hits : find({ wildcard: lunr.Query.wildcard.TRAILING, usePipeline: false });
}

function element(tag, ...children) {
  const node = document.createElement(tag);
  node.append(...children);
  return node;
}

function excerpt({ text, stems }) {
  const pattern = new RegExp(`\\b((?:${stems.join("|")})\\w*)`, "i");
  const start = text.lastIndexOf(" ", text.search(pattern) - EXCERPT_LENGTH / 4) + 1;
  const end = text.indexOf(" ", start + EXCERPT_LENGTH);
  const shown = (start ? "… " : "") + (end < 0 ? text.slice(start) : `${text.slice(start, end)} …`);
  return element("p", ...shown.split(pattern).map((part, i) => (i % 2 ? element("mark", part) : part)));
}

function result(hit) {
  const link = element("a", hit.page === hit.title ? hit.title : `${hit.page} › ${hit.title}`);
  link.href = hit.location;
  return element("article", element("h2", link), excerpt(hit));
}

function show(text) {
  const hits = search(text);
  const count = hits.length > SHOWN ? `the best ${SHOWN} of ${hits.length}` : hits.length || "none";
  document.getElementById("summary").textContent = text ? `Results for “${text}”: ${count}.` : "Type in the search box.";
  document.getElementById("results").replaceChildren(...hits.slice(0, SHOWN).map(result));
}

const input = document.querySelector("input[name=q]");
input.value ||= new URLSearchParams(location.search).get("q") ?? "";
input.form.addEventListener("submit", (event) => event.preventDefault());
input.addEventListener("input", () => {
  show(input.value);
  history.replaceState(null, "", `?${new URLSearchParams({ q: input.value })}`);
});
input.focus();
show(input.value);
