// A line plot over time.

import { el, language, t } from "./lib/parts.js";

const WIDTH = 300, HEIGHT = 100;               // of the drawing, which is stretched to fit

function svg(name, attributes, ...children) {
	const e = document.createElementNS("http://www.w3.org/2000/svg", name);
	for (const [key, value] of Object.entries(attributes))
		e.setAttribute(key, value);
	e.append(...children);
	return e;
}

// The next of 1, 2, 5, 10, 20, ...
function roundUp(n) {
	const power = 10 ** Math.floor(Math.log10(Math.max(1, n)));
	return power * [1, 2, 5, 10].find((factor) => factor * power >= n);
}

// points: [{time, value, isAfterGap}], oldest first, at least one. Times are in milliseconds.
export function plot(title, points, span, format) {
	const last = points.at(-1), start = last.time - span;
	const peak = Math.max(...points.map((p) => p.value)), top = roundUp(peak);
	const clock = (time) => new Date(time).toLocaleTimeString(language, { timeStyle: "short" });
	const line = points.map((p, k) => {
		const at = `${(WIDTH * (p.time - start) / span).toFixed(1)},${(HEIGHT * (1 - p.value / top)).toFixed(1)}`;
		return k === 0 || p.isAfterGap ? `M${at}h0` : "L" + at;
	}).join("");
	const pointed = el("span");
	const drawing = svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img",
		"aria-label": t("peak", { value: format(peak) }) },
	svg("path", { class: "grid", d: [0, HEIGHT / 2, HEIGHT].map((y) => `M0,${y}H${WIDTH}`).join("") }),
	svg("path", { d: line }));

	drawing.addEventListener("pointermove", (event) => {
		const box = drawing.getBoundingClientRect(), time = start + span * (event.clientX - box.left) / box.width;
		const p = points.find((q) => q.time >= time) ?? last;
		pointed.textContent = `${clock(p.time)}: ${format(p.value)}`;
	});
	drawing.addEventListener("pointerleave", () => pointed.replaceChildren());
	return el("figure", { class: "plot sheet" }, el("figcaption", {}, title, el("b", {}, format(last.value))),
		el("div", { class: "axis" }, format(top), pointed), drawing,
		el("div", { class: "axis" }, [start, start + span / 2, last.time].map((time) => el("span", {}, clock(time)))));
}
