"""The code that is mutated, and the tests that have to notice it.

FILE::REGEX stands for the functions, or the tests, whose names contain a match.
"""

import dataclasses
import re
from pathlib import Path

from . import source


@dataclasses.dataclass(frozen=True)
class Part:
    code: list[str]
    tests: list[str]    # programs of unit tests, and files for pytest

    def conditions(self, root: Path) -> list[source.Condition]:
        found = []
        for entry in self.code:
            file, _, functions = entry.partition("::")
            own = [c for c in source.conditions(file, (root / file).read_text())
                   if re.search(functions, c.function)]
            if not own:
                raise ValueError("no condition in " + entry)
            found += own
        return found


def wire(*names: str, only: str = "") -> list[str]:
    root = Path(__file__).parents[2]
    files = [next(root.glob(f"test/wire/**/test_{name}.py")) for name in names]
    return [f"{file.relative_to(root)}::{only}" for file in files]


PARTS = {
    "logins": Part(
        ["auth/fast/fast.c", "auth/internal/internal.c", "auth/plain/plain.c", "auth/scram/scram.c",
         "core/account/account.c", "core/account/cache.c", "core/account/suspend.c", "core/stream/sasl.c"],
        ["auth/internal/internal_test", "auth/plain/plain_test", "auth/scram/scram_test",
         "core/account/account_test", "test/security/test_S06_identity.py",
         "test/security/test_S08_passwords.py", *wire("sasl", "sasl2", "sasl_upgrade", "bind2", "fast"),
         *wire("ctl", "graphql_admin", only="suspended"), *wire("certificates", only="one_address"),
         *wire("region_carry", only="sasl2|failures_count|anonymous")]),
    "rights": Part(
        ["core/account/rights.c", "core/ctl/rights.c", "plugins/admin/grants.c", "plugins/admin/password.c",
         "plugins/admin/setter.c", "plugins/api-token/api-token.c", "plugins/api-token/commands.c",
         "plugins/api-token/maker.c"],
        [*wire("rights", "rights_end", "graphql_rights", "http_sessions"),
         *wire("admin", only="administrator"), *wire("api_rest", only="token|let_in|administrators"),
         *wire("storage_contract", only="tokens")]),
    "blocking": Part(
        [f"plugins/blocking/{name}.c"
         for name in ("blocking", "change", "document", "guard", "memory", "owners", "privacy", "rules")],
        ["plugins/blocking/rules_test", "test/security/test_S16_privacy.py",
         *wire("blocking", "blocking_services", "cluster_blocking", "privacy"),
         *wire("observers", "groups", "mongooseim_stream", "muc_invite", "muc_light_more", "pubsub_pep",
               "region_features", "upgrade_plugins", only="block|privacy")]),
    "journal": Part(
        [f"core/store/{name}.c"
         for name in ("journal", "journal_append", "journal_move", "journal_open", "journal_sync", "segment",
                      "segment_file", "segment_load")],
        ["core/store/journal_test", *wire("kill9"), *wire("power_cut", only="journal")]),
    "erasure": Part(
        ["core/account/admin.c::remov|erase", "core/account/removal.c",
         "core/account/erasers.c::tell|enter_next|reasons_of|is_own",
         "core/store/admin.c::erase|drop|hand_over|each_domain|each_mixed|store_each_row",
         "plugins/antispam/removal.c", "plugins/blocking/removal.c", "plugins/mam/purged.c",
         "plugins/mam/retract.c", "plugins/roster/removal.c"],
        ["core/account/account_test", "storage/memory/memory_suite",
         *wire("account_removal", "removal_addresses", "removal_plugin_off", "removal_reasons"),
         *wire("domains", "register", "muc_persistence", only="remov"),
         *wire("rights_end", only="next_owner|nor_a_node"),
         *wire("antispam", "ctl", "groups", "mam", "mam_deferred", "mam_more", "offline", "pubsub_people",
               "roster", "storage_contract",
               only="eras|purge|retract|next_owner|removed_acc|removal_warns|removal_finds")]),
}
