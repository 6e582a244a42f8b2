// Two helpers in place of a framework such as React or Vue, which would do the same.

/** Strings become text nodes, so nothing that a user writes is ever read as HTML. */
export function h(tag, properties, ...children) {
	const element = Object.assign(document.createElement(tag), properties);
	element.append(...children.flat(2).filter(Boolean));
	return element;
}

/**
 * Like replaceChildren(), but a node with the same tag and `key` stays in the page, and is only updated.
 * A button that was replaced while it is pressed would lose the click, and the keyboard's focus.
 */
export function patch(parent, children) {
	const keyOf = (node) => `${node.nodeName} ${node.key}`;
	const unused = Map.groupBy(parent.childNodes, keyOf);
	const nodes = children.map((fresh) => update(unused.get(keyOf(fresh))?.shift(), fresh));
	for (const node of [...unused.values()].flat()) node.remove();
	for (const [at, node] of nodes.entries())
		if (parent.childNodes[at] !== node) parent.insertBefore(node, parent.childNodes[at] ?? null);
}

function update(node, fresh) {
	if (!node) return fresh;
	if (node instanceof Text) {
		if (node.data !== fresh.data) node.data = fresh.data;
		return node;
	}
	for (const name of node.getAttributeNames()) if (!fresh.hasAttribute(name)) node.removeAttribute(name);
	for (const { name, value } of fresh.attributes)
		if (node.getAttribute(name) !== value) node.setAttribute(name, value);
	node.onclick = fresh.onclick;
	patch(node, [...fresh.childNodes]);
	return node;
}
