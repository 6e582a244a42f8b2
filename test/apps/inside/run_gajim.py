"""Debian's Gajim, unchanged, with the agent in its main loop."""

import gajim.main


def run_app(original=gajim.main._run_app):
    import agent
    from gajim.common import setting_values
    from gajim.common.application import CoreApplication

    # There is no keyring, and Gajim shall ask no other host for updates.
    setting_values.APP_SETTINGS.update(
        use_keyring=False,
        check_for_update=False,
        plugins_update_check=False,
        plugins_repository_enabled=False,
        sounds_on=False,
        autoaway=False,
        autoxa=False,
    )

    def init_core(self, init=CoreApplication._init_core):
        result = init(self)
        import in_gajim

        in_gajim.listen()
        agent.serve("in_gajim")
        return result

    CoreApplication._init_core = init_core
    original()


if __name__ == "__main__":
    gajim.main._run_app = run_app
    gajim.main.run()
