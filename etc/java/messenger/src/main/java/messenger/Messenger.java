package messenger;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadLocalRandom;
import meerkat.model.ChangedGroups;
import meerkat.model.ChatSendRequest;
import meerkat.model.Entry;
import meerkat.model.OnlineState;
import meerkat.model.Typing;
import okhttp3.Response;
import okhttp3.sse.EventSource;
import okhttp3.sse.EventSourceListener;
import okhttp3.sse.EventSources;
import retrofit2.Call;

/** Gives its listener each entry of a user's chats once and in order, and sends her messages likewise. */
public final class Messenger implements AutoCloseable {
    public interface Listener {
        void entry(Entry entry);

        void typing(Typing typing);

        void online(OnlineState state);

        /** With false, forget who is online or typing. */
        void connected(boolean isConnected);

        /** Forget all entries. The newest ones of each chat follow. */
        void reset();

        void refused(String what, String reason);
    }

    private record Key(String chat, String from, String clientId) {}

    /** The server has answered, and a repeat would get the same answer. */
    private static final class Refusal extends IOException {
        Refusal(String reason) {
            super(reason);
        }
    }

    private static final long MESSAGES_AT_START = 20;

    private final String user;
    private final Connection connection;
    private final Listener listener;
    private final ExecutorService outbox = Executors.newSingleThreadExecutor(Thread.ofVirtual().factory());
    private final Thread reader;

    // Only the reader uses these. An app keeps them in its database, with the entries.
    private final Set<Key> seen = new HashSet<>();
    private final Map<String, String> chatCursors = new HashMap<>();
    private String streamCursor;
    private boolean isLoaded;
    private int failures;

    public Messenger(String user, Connection connection, Listener listener) {
        this.user = user;
        this.connection = connection;
        this.listener = listener;
        reader = Thread.ofVirtual().start(this::read);
    }

    /** Repeats the request until the server decides. Its client_id keeps that from making a second message. */
    public void send(String chat, String text) {
        var request = new ChatSendRequest().text(text).clientId(UUID.randomUUID().toString());
        outbox.submit(() -> {
            for (int attempt = 0; ; attempt++) {
                try {
                    return execute(connection.api.chatSend(user, chat, request));
                } catch (Refusal e) {
                    listener.refused(text, e.getMessage());
                    return null;
                } catch (IOException _) {
                    pause(attempt);
                }
            }
        });
    }

    /** Waits until the outbox is empty. */
    @Override
    public void close() {
        outbox.close();
        reader.interrupt();
    }

    private static boolean isFinal(int status) {
        return status >= 400 && status < 500 && status != 401 && status != 408 && status != 429;
    }

    private static <T> T execute(Call<T> call) throws IOException {
        var response = call.execute();
        if (response.isSuccessful()) {
            return response.body();
        }
        var reason = response.errorBody().string();
        throw isFinal(response.code()) ? new Refusal(reason) : new IOException(reason);
    }

    /** The random part keeps the clients of a lost node from returning all at once. */
    private static void pause(int attempt) throws InterruptedException {
        long millis = 250L << Math.min(attempt, 5);
        Thread.sleep(ThreadLocalRandom.current().nextLong(millis / 2, millis));
    }

    private void read() {
        try {
            while (readStream()) {
                pause(failures++);
            }
        } catch (InterruptedException _) {
            // close() was called.
        }
    }

    /** Retrofit would wait for the end of the answer, so OkHttp runs this request. False: give up. */
    private boolean readStream() {
        var request = connection.api.chatEvents(user, streamCursor).request();
        try (Response response = connection.http.newCall(request).execute()) {
            if (isFinal(response.code())) {
                listener.refused("the event stream", response.body().string());
                return false;
            }
            EventSources.processResponse(response, new EventSourceListener() {
                @Override
                public void onEvent(EventSource source, String id, String name, String data) {
                    try {
                        handle(name, data);
                    } catch (IOException e) {
                        throw new UncheckedIOException(e);
                    }
                    // Only now, so that an event comes again if its handling has failed.
                    streamCursor = id;
                }
            });
        } catch (IOException _) {
            // The caller tries again.
        }
        if (failures == 0) {
            listener.connected(false);
        }
        return true;
    }

    private void handle(String name, String data) throws IOException {
        var json = connection.json;
        switch (name) {
            case "entry" -> add(json.readValue(data, Entry.class));
            case "typing" -> listener.typing(json.readValue(data, Typing.class));
            case "online" -> listener.online(json.readValue(data, OnlineState.class));
            case "changed" -> {
                for (var group : json.readValue(data, ChangedGroups.class).getChanged()) {
                    catchUp(group);
                }
            }
            case "reset" -> isLoaded = false;
            case "ready" -> {
                if (!isLoaded) {
                    load();
                }
                failures = 0;
                listener.connected(true);
            }
            default -> {}
        }
    }

    private void add(Entry entry) {
        if (seen.add(new Key(entry.getChat(), entry.getFrom(), entry.getClientId()))) {
            chatCursors.put(entry.getChat(), entry.getCursor());
            listener.entry(entry);
        }
    }

    private void catchUp(String group) throws IOException {
        var after = chatCursors.get(group);
        try {
            do {
                var page = execute(connection.api.chatHistory(user, group, after, null, "oldest", null));
                page.getItems().forEach(this::add);
                after = page.getNext();
            } while (after != null);
        } catch (Refusal _) {
            // She has just left it.
        }
    }

    /** The stream is open by now, so it has whatever these pages lack. */
    private void load() throws IOException {
        seen.clear();
        chatCursors.clear();
        listener.reset();
        String after = null;
        do {
            var page = execute(connection.api.chatList(user, after, null));
            for (var item : page.getItems()) {
                execute(connection.api.chatHistory(user, item.getChat(), null, null, null, MESSAGES_AT_START))
                        .getItems().reversed().forEach(this::add);
            }
            after = page.getNext();
        } while (after != null);
        isLoaded = true;
    }
}
