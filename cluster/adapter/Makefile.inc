libcluster_a_SOURCES += cluster/adapter/counts.c cluster/adapter/counts.h \
	cluster/adapter/isolation.c cluster/adapter/isolation.h
