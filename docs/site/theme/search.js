// Searches `sections`, which hooks.py writes, with the copy of lunr that comes with MkDocs.
"use strict";

const MOST_RESULTS = 30;
const EXCERPT_WORDS = 40;

// A word of the query also finds the others of its group.
const SYNONYMS = `2fa mfa factor, phone android iphone mobile, certificate cert, tls ssl https, settings config configure,
  database db, postgresql postgres, memory ram, sso sign, account user people, create add new, delete remove erase,
  upgrade update, room channel muc, administrator admin, lock suspend disable deactivate, ban block, larger increase raise,
  file upload attachment, history archive, contact roster, notification push, migrate move, monitor metrics prometheus,
  container docker podman, talk reach, other another, login log`;

// So "limits.memory" and "max_size" are found by their parts too.
lunr.tokenizer.separator = /[^\p{L}\p{N}]+/u;

const stem = (word) => lunr.stemmer(new lunr.Token(word)).toString();
// The tokenizer would leave "t" of "can't", and "s" of "user's", which are rare enough to decide the ranking.
const CONTRACTIONS = /\b\w+n['’]t\b|\b['’](?:s|d|m|ll|re|ve)\b/gi;
// lunr drops "other", but "other servers" are not "servers".
const words = (text) => lunr.tokenizer(text.replace(CONTRACTIONS, ""))
  .filter((token) => String(token) === "other" || lunr.stopWordFilter(token)).map(String);
const groups = SYNONYMS.split(",").map((group) => words(group).map(stem));

// The manual's answers come before the details in the source tree. The home page only has questions.
function weight(url) {
  if (url.startsWith("docs/reference/")) return 0.45;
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

// For each section, its best score for the term or a synonym.
function scores(term) {
  const best = new Map();
  for (const word of groups.find((group) => group.includes(term)) ?? [term]) {
    const wildcard = word in index.invertedIndex ? 0 : lunr.Query.wildcard.TRAILING;
    for (const { ref, score, matchData } of index.query((q) => q.term(word, { wildcard }))) {
      const was = best.get(ref) ?? { score: 0, terms: [], isAsked: false };
      best.set(ref, {
        score: Math.max(was.score, word === term ? score : score * 0.9),
        terms: [...was.terms, ...Object.keys(matchData.metadata)],
        isAsked: was.isAsked || Object.values(matchData.metadata).some((fields) => "asked" in fields),
      });
    }
  }
  return best;
}

function search(query) {
  const phrase = query.trim().toLowerCase();
  // A setting's name or a line of the log is best found where it stands literally.
  const isLiteral = (section) => /[\s._-]/.test(phrase) && section.text.toLowerCase().includes(phrase);
  const terms = words(phrase.replace(/\bback(?:ing)?( \w+)? up\b/, "backup$1")).map(stem);
  const each = [...new Set(terms)].map(scores);
  const hits = [...new Set(each.flatMap((best) => [...best.keys()]))].map((ref) => {
    const section = sections[ref];
    const found = each.flatMap((best) => best.get(ref) ?? []);
    const sum = found.reduce((all, { score }) => all + score, 0);
    // Words such as "add" and "user" are too common to score well, unless the home page asks just that.
    const isAsked = found.filter((one) => one.isAsked).length === each.length;
    const score = sum * weight(section.url) * found.length * (isLiteral(section) ? 3 : 1) * (isAsked ? 4 : 1);
    return { section, score, terms: found.flatMap((one) => one.terms) };
  });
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
  const hits = search(query);
  const items = hits.slice(0, MOST_RESULTS).map((hit) => {
    const { url, page, title, text } = hit.section;
    const link = element("a", { href: url }, page === title ? title : `${page}: ${title}`);
    return element("li", {}, link, excerpt(text, hit.terms));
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
