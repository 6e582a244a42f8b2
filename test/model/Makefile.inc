EXTRA_DIST += test/model/README.md test/model/run test/model/__init__.py test/model/backup.py \
	test/model/cast.py test/model/checks.py test/model/cluster.py test/model/cluster_model.py \
	test/model/cluster_story.py test/model/connection.py test/model/credential_kinds.py \
	test/model/credentials.py test/model/deployment.py test/model/device.py test/model/erasure.py \
	test/model/failure.py test/model/federation.py test/model/full_story.py test/model/groups.py \
	test/model/invitations.py test/model/known_faults.py test/model/machine.py test/model/model.py \
	test/model/outside.py test/model/player.py test/model/plugins.py test/model/profiles.py test/model/history.py \
	test/model/regions.py test/model/runner.py test/model/seen.py test/model/shrink.py \
	test/model/steps.py test/model/stored.py test/model/story.py test/model/test_harness.py \
	test/model/availability.py test/model/cluster_outage.py test/model/cluster_database.py \
	test/model/cluster_operations.py \
	test/model/test_known_faults.py test/model/test_model.py
EXTRA_DIST += test/model/aging.py test/model/files.py test/model/kept.py \
	test/model/second_site.py test/model/tight.py
EXTRA_DIST += test/model/directory.py test/model/test_directory.py
