// Searches `sections`, which hooks.py writes, with the copy of lunr that comes with MkDocs.
"use strict";

const MOST_RESULTS = 30;
const EXCERPT_WORDS = 40;

// Words that readers search for, and the manual's words for them.
const SYNONYMS = new Map(Object.entries({
  "2fa": "factor", mfa: "factor", android: "phone", iphone: "phone", mobile: "phone", cert: "certificate",
  ssl: "tls", config: "settings", db: "database", postgres: "postgresql", ram: "memory", sso: "sign",
}));

// So "limits.memory" and "max_size" are found by their parts too.
lunr.tokenizer.separator = /[^\p{L}\p{N}]+/u;

const stem = (word) => lunr.stemmer(new lunr.Token(word)).toString();
const words = (text) => lunr.tokenizer(text).filter(lunr.stopWordFilter).map(String);

// The manual's answers come before the details in the source tree. The home page only has questions.
function weight(url) {
  if (url.startsWith("docs/reference/")) return 0.7;
  if (url.startsWith("docs/")) return 1;
  return /^(index\.html|test\/)/.test(url) ? 0.2 : 0.5;
}

const index = lunr(function () {
  const stems = new Map();
  const cachedStem = (word) => stems.get(word) ?? stems.set(word, stem(word)).get(word);
  // lunr's own pipeline does the same, but takes several times as long.
  this.pipeline.reset();
  this.searchPipeline.reset();
  this.tokenizer = (text) => words(text).map((word) => new lunr.Token(cachedStem(word)));
  this.field("title", { boost: 2 });
  this.field("asked", { boost: 2 });
  this.field("page", { boost: 0.7 });
  this.field("text");
  sections.forEach((section, id) => this.add({ ...section, id }));
});

function search(query, terms) {
  const phrase = query.trim().toLowerCase();
  // A setting's name or a line of the log is best found where it stands literally.
  const isLiteral = (section) => /[\s._-]/.test(phrase) && section.text.toLowerCase().includes(phrase);
  const hits = index.query((q) => {
    for (const term of terms) q.term(term, { wildcard: term in index.invertedIndex ? 0 : lunr.Query.wildcard.TRAILING });
  });
  for (const hit of hits) {
    const section = sections[hit.ref];
    hit.score *= weight(section.url) * Object.keys(hit.matchData.metadata).length * (isLiteral(section) ? 3 : 1);
  }
  return hits.sort((a, b) => b.score - a.score);
}

function element(name, properties, ...children) {
  const made = Object.assign(document.createElement(name), properties);
  made.append(...children);
  return made;
}

// The stretch of the text that has the most of the terms, with those marked.
function excerpt(text, terms) {
  const all = text.split(" ");
  const found = all.map((word) => words(word).map(stem).filter((term) => terms.includes(term)));
  let start = 0;
  let most = 0;
  for (let i = 0; i < all.length; i++) {
    const count = found[i].length && new Set(found.slice(i, i + EXCERPT_WORDS - 8).flat()).size;
    if (count > most) [start, most] = [Math.max(0, i - 8), count];
  }
  const end = start + EXCERPT_WORDS;
  const shown = all.slice(start, end).flatMap((word, i) => [found[start + i].length ? element("mark", {}, word) : word, " "]);
  return element("p", {}, start ? "... " : "", ...shown, end < all.length ? "..." : "");
}

function show(query) {
  const terms = words(query).flatMap((word) => (SYNONYMS.has(word) ? [word, SYNONYMS.get(word)] : word)).map(stem);
  const hits = terms.length ? search(query, terms) : [];
  const items = hits.slice(0, MOST_RESULTS).map((hit) => {
    const { url, page, title, text } = sections[hit.ref];
    const link = element("a", { href: url }, page === title ? title : `${page}: ${title}`);
    return element("li", {}, link, excerpt(text, Object.keys(hit.matchData.metadata)));
  });
  document.getElementById("results").replaceChildren(...items);
  document.getElementById("status").textContent =
    hits.length ? "The best matches come first." : query ? "Nothing was found. Try other words." : "Type a question, or a few words.";
}

const input = document.querySelector("input[name=q]");
input.value ||= new URLSearchParams(location.search).get("q") ?? "";
input.form.onsubmit = (event) => event.preventDefault();
input.oninput = () => {
  history.replaceState(null, "", `?${new URLSearchParams({ q: input.value })}`);
  show(input.value);
};
show(input.value);
