// On a phone, a conversation covers the list. It gets an entry in the browser's history, so that Back leads
// to the list.

export const isNarrow = () => matchMedia("(max-width: 767.98px)").matches;

export function followBack({ api, state }) {
	const shown = () => state.chatboxes.filter((chat) => chat.messages && !chat.get("hidden"));
	let isGoingBack = false;

	function updateHistory() {
		const isOpen = shown().length > 0;

		if (isGoingBack)
			return;
		if (isOpen && isNarrow() && !history.state?.isChat) {
			history.pushState({ isChat: true }, "");
		} else if (!isOpen && history.state?.isChat) {
			isGoingBack = true;
			history.back();
		}
	}

	addEventListener("popstate", () => {
		if (!isGoingBack && !history.state?.isChat && isNarrow() && location.hash === "")
			shown().forEach((chat) => chat.save({ hidden: true }));
		isGoingBack = false;
		updateHistory();
	});
	// Converse hides one conversation before it shows the next.
	api.waitUntil("chatBoxesFetched").then(() => {
		state.chatboxes.on("add remove change:hidden", () => queueMicrotask(updateHistory));
		updateHistory();
	});
}
