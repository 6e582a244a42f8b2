/*
 * auto-reply - answers messages to some accounts with a fixed text, once in a while for each sender.
 */
#include <meerkat/content.h>
#include <meerkat/plugin.h>

#include <chrono>
#include <deque>
#include <exception>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <unordered_set>

namespace {

struct Settings {
	mk_conf_list accounts;
	const char *text;
	int64_t period;
};

const mk_conf_item items[] = {
	MK_CONF_LST(Settings, accounts, nullptr, MK_SYNTAX_ADDRESS, "The accounts that answer by themselves."),
	MK_CONF_STR(Settings, text, "We have your message, and will answer soon.", "The answer."),
	MK_CONF_MS(Settings, period, "12h", "1s..", "How long a sender gets no further answer."),
	{},
};
const mk_conf_schema schema = MK_CONF_SCHEMA(Settings, items);

// The conversations that have had an answer. All workers share it.
class Answered {
public:
	// False if the conversation is known already.
	bool add(std::string conversation, std::chrono::milliseconds period)
	{
		const std::scoped_lock lock(mutex);
		const auto now = std::chrono::steady_clock::now();

		while (!by_age.empty() && (by_age.size() >= most || now - by_age.front().time >= period)) {
			known.erase(by_age.front().conversation);
			by_age.pop_front();
		}
		if (!known.insert(conversation).second)
			return false;
		by_age.push_back({ std::move(conversation), now });
		return true;
	}

private:
	static constexpr size_t most = 100000; // beyond that, the oldest are forgotten
	struct Entry {
		std::string conversation;
		std::chrono::steady_clock::time_point time;
	};
	std::mutex mutex;
	std::unordered_set<std::string> known;
	std::deque<Entry> by_age;
};

std::string_view bare(const mk_jid *address)
{
	const mk_str s = mk_jid_bare(address);
	return { s.p, s.n };
}

bool answers(const Settings &settings, const mk_jid *address)
{
	for (const char *account : std::span(settings.accounts.v, settings.accounts.n))
		if (bare(address) == account)
			return true;
	return false;
}

// An exception that reached the server would end it, so each function that the server calls catches them.
void on_message(mk_inst *i, const mk_ev_stanza *ev) noexcept
try {
	const auto &settings = *static_cast<const Settings *>(mk_inst_conf(i));

	if (ev->from == nullptr || mk_stanza_type(ev->stanza) != MK_TYPE_CHAT || !answers(settings, ev->to) ||
	    answers(settings, ev->from) || !mk_message_contains(mk_stanza_elem(ev->stanza), MK_CONTENT_SHOWN))
		return;
	const std::string account(bare(ev->to));

	if (!static_cast<Answered *>(mk_inst_data(i))->add(account + ' ' + std::string(bare(ev->from)),
			std::chrono::milliseconds(settings.period)))
		return;
	mk_jid *from = nullptr;

	if (mk_jid_parsez(account.c_str(), &from) < 0)
		return;
	mk_stanza *answer = mk_stanza_new(MK_MESSAGE, "chat", from, ev->from);

	mk_elem_text_add(mk_elem_add(mk_stanza_root(answer), "body", nullptr), mk_strz(settings.text));
	mk_send(&answer);
	mk_jid_unref(&from);
} catch (const std::exception &e) {
	mk_log(i, MK_WARN, "a message got no answer", "reason=%s", e.what());
} catch (...) {
	mk_log(i, MK_WARN, "a message got no answer", "reason=%s", "an unknown exception");
}

int start(mk_inst *i) noexcept
try {
	if (const int r = mk_on_message_accepted(i, MK_PRIO_LAST, on_message); r < 0)
		return r;
	mk_inst_set_data(i, new Answered);
	return 0;
} catch (...) {
	return -MK_ELIMIT;
}

void stop(mk_inst *i) noexcept
{
	delete static_cast<Answered *>(mk_inst_data(i));
}

} // namespace

MK_PLUGIN(auto_reply, "auto-reply", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.summary = "Answers messages to some accounts with a fixed text.", .license = "BSD-2-Clause",
	.conf = &schema, .start = start, .stop = stop)
