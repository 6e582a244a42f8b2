# Not built here: each has a Makefile of its own, for outside the tree.
helloexampledir = $(devdocdir)/examples/hello
dist_helloexample_DATA = plugins/examples/hello/Makefile plugins/examples/hello/README.md \
	plugins/examples/hello/hello.c plugins/examples/hello/test_hello.py
moderateexampledir = $(devdocdir)/examples/moderate
dist_moderateexample_DATA = plugins/examples/moderate/Makefile plugins/examples/moderate/README.md \
	plugins/examples/moderate/moderate.c plugins/examples/moderate/test_moderate.py
notesexampledir = $(devdocdir)/examples/notes
dist_notesexample_DATA = plugins/examples/notes/Makefile plugins/examples/notes/README.md \
	plugins/examples/notes/notes.c plugins/examples/notes/test_notes.py
cxxexampledir = $(devdocdir)/examples/auto-reply
dist_cxxexample_DATA = plugins/examples/auto-reply/Makefile plugins/examples/auto-reply/README.md \
	plugins/examples/auto-reply/auto-reply.cc plugins/examples/auto-reply/test_auto_reply.py
rustexampledir = $(devdocdir)/examples/card-numbers
dist_rustexample_DATA = plugins/examples/card-numbers/Makefile plugins/examples/card-numbers/README.md \
	plugins/examples/card-numbers/card_numbers.rs plugins/examples/card-numbers/meerkat.rs \
	plugins/examples/card-numbers/test_card_numbers.py
