/*
 * riak/messages.h - the codes and field numbers of Riak's Protocol Buffers interface that Meerkat uses
 *
 * A frame is a length (4 bytes, big-endian), a code, and a message.
 */
#ifndef RIAK_MESSAGES_H
#define RIAK_MESSAGES_H

/* The code of an answer is one more than that of its request, except for RIAK_START_TLS. */
enum riak_code {
	RIAK_ERROR = 0, RIAK_PING = 1, RIAK_GET = 9, RIAK_PUT = 11, RIAK_DELETE = 13, RIAK_LIST_BUCKETS = 15,
	RIAK_LIST_KEYS = 17, RIAK_GET_BUCKET = 19, RIAK_INDEX = 25, RIAK_FETCH_DATA_TYPE = 80,
	RIAK_LOGIN = 253, RIAK_START_TLS = 255,
};

/* Numbers of replicas. */
#define RIAK_QUORUM (UINT32_MAX - 2)
#define RIAK_ALL    (UINT32_MAX - 3)

enum { ERROR_TEXT = 1 };
enum { PAIR_KEY = 1, PAIR_VALUE = 2 };
enum { LOGIN_USER = 1, LOGIN_PASSWORD = 2 };
/* All requests for an object begin with these; all for a bucket with the first. */
enum { REQUEST_BUCKET = 1, REQUEST_KEY = 2 };

enum { GET_R = 3, GET_PR = 4, GET_NOTFOUND_OK = 6, GET_DELETED_VCLOCK = 9, GET_TIMEOUT = 10, GET_TYPE = 13 };
enum { OBJECT_CONTENT = 1, OBJECT_VCLOCK = 2 };
enum {
	CONTENT_VALUE = 1, CONTENT_TYPE = 2, CONTENT_MODIFIED = 7, CONTENT_MODIFIED_USEC = 8,
	CONTENT_METADATA = 9, CONTENT_INDEX = 10, CONTENT_DELETED = 11,
};
enum { PUT_VCLOCK = 3, PUT_CONTENT = 4, PUT_W = 5, PUT_DW = 6, PUT_PW = 8, PUT_TIMEOUT = 12, PUT_TYPE = 16 };
enum { DELETE_VCLOCK = 4, DELETE_W = 6, DELETE_PW = 8, DELETE_DW = 9, DELETE_TIMEOUT = 10, DELETE_TYPE = 13 };

enum {
	INDEX_NAME = 2, INDEX_IS_RANGE = 3, INDEX_MIN = 5, INDEX_MAX = 6, INDEX_MAX_RESULTS = 9,
	INDEX_TIMEOUT = 11, INDEX_TYPE = 12, INDEX_SORTED = 14,
};
enum { LIST_BUCKETS_TIMEOUT = 1, LIST_BUCKETS_STREAM = 2, LIST_BUCKETS_TYPE = 3 };
enum { LIST_KEYS_TIMEOUT = 2, LIST_KEYS_TYPE = 3 };
/* The answers to these three. That of an index has no LIST_DONE. */
enum { LIST_NAME = 1, LIST_DONE = 2 };

enum { GET_BUCKET_TYPE = 2 };
enum { BUCKET_PROPERTIES = 1 };
enum {
	PROPERTY_ALLOW_MULT = 2, PROPERTY_LAST_WRITE_WINS = 3, PROPERTY_DATATYPE = 26,
	PROPERTY_CONSISTENT = 27, PROPERTY_WRITE_ONCE = 28,
};

enum { FETCH_TYPE = 3, FETCH_R = 4, FETCH_NOTFOUND_OK = 7, FETCH_TIMEOUT = 8 };
enum { FETCHED_VALUE = 3 };
enum { VALUE_MAP_ENTRY = 3 };
enum { ENTRY_FIELD = 1, ENTRY_REGISTER = 4 };
enum { FIELD_NAME = 1 };

#endif
