EXTRA_DIST += test/model/README.md test/model/run test/model/__init__.py test/model/cast.py \
	test/model/cluster.py test/model/cluster_model.py test/model/cluster_story.py \
	test/model/checks.py test/model/connection.py test/model/deployment.py test/model/device.py \
	test/model/failure.py test/model/federation.py test/model/regions.py \
	test/model/known_faults.py test/model/model.py test/model/outside.py \
	test/model/runner.py test/model/seen.py test/model/shrink.py test/model/steps.py \
	test/model/story.py test/model/test_harness.py test/model/test_model.py
EXTRA_DIST += test/model/player.py
