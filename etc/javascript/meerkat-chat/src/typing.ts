// Who is typing in one chat (XEP-0085).

/** The user has stopped after so many milliseconds without a key. */
const PAUSE = 5000;
/** The notice is repeated, because the others forget it, in case its end is lost. */
const REPEAT = 10_000;
const FORGET = 30_000;

type Timer = ReturnType<typeof setTimeout>;

export class Typing {
	readonly #others = new Map<string, Timer>();
	readonly #send: (state: string) => void;
	readonly #changed: () => void;
	#pause?: Timer;
	#sentAt = 0;

	constructor(send: (state: string) => void, changed: () => void) {
		this.#send = send;
		this.#changed = changed;
	}

	get users(): string[] {
		return [...this.#others.keys()];
	}

	set(user: string, isTyping: boolean): void {
		clearTimeout(this.#others.get(user));
		if (isTyping !== this.#others.has(user)) this.#changed();
		if (!isTyping) this.#others.delete(user);
		else
			this.#others.set(
				user,
				setTimeout(() => this.set(user, false), FORGET),
			);
	}

	keyPressed(): void {
		if (Date.now() - this.#sentAt > REPEAT) {
			this.#sentAt = Date.now();
			this.#send("composing");
		}
		clearTimeout(this.#pause);
		this.#pause = setTimeout(() => this.stop("paused"), PAUSE);
	}

	stop(state: "paused" | "active"): void {
		clearTimeout(this.#pause);
		if (this.#sentAt) this.#send(state);
		this.#sentAt = 0;
	}

	/** For the end of a session. */
	reset(): void {
		this.stop("active");
		for (const user of this.users) this.set(user, false);
	}
}
