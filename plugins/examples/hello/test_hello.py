"""Run with `make check`."""


def test_the_answer_has_the_configured_text(start_plugin, online):
    alice, = online(start_plugin("hello", text="hi"), 1)
    answer = alice.iq("get", "<hello xmlns='urn:example:hello'/>", to=alice.domain)
    assert answer[0].get("text") == "hi"
