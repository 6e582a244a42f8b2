include test/bench/Makefile.inc
include test/plugins/Makefile.inc
include test/compat/Makefile.inc
include test/model/Makefile.inc
include test/sim/Makefile.inc

EXTRA_DIST += test/README.md test/lint.sh test/lint test/tsan.supp test/pytest.ini \
	test/allowed-skips.txt test/line_coverage.py test/conftest.py test/docs test/lib test/wire test/security
EXTRA_DIST += test/selection.py test/timeouts.py test/quick.txt test/requirements.txt test/venv.sh .python-version
EXTRA_DIST += test/run.sh test/apps test/mutation test/model/kinds.py
# The autopkgtests of debian/tests run it.
EXTRA_DIST += test/packages/chat.py

# For .ci/run and quickstart.
.PHONY: list-fuzz list-tests
list-tests:
	@for p in $(check_PROGRAMS); do echo $$p; done
list-fuzz:
	@for p in $(fuzz_programs); do echo $$p; done

clean-local:
	rm -rf released-headers test/sim/cache
