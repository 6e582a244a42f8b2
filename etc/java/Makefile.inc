messengerdir = $(devdocdir)/examples/java-messenger
dist_messenger_DATA = etc/java/messenger/README.md etc/java/messenger/pom.xml
messengersrcdir = $(messengerdir)/src/main/java/messenger
dist_messengersrc_DATA = etc/java/messenger/src/main/java/messenger/Connection.java \
	etc/java/messenger/src/main/java/messenger/Main.java \
	etc/java/messenger/src/main/java/messenger/Messenger.java
