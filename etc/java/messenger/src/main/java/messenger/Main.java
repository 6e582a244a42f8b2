package messenger;

import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.List;
import meerkat.model.Entry;
import meerkat.model.OnlineState;
import meerkat.model.Typing;

/** Prints what happens in a user's chats, and sends each line of the form "ADDRESS TEXT". */
public final class Main implements Messenger.Listener {
    void main(String[] args) {
        if (args.length < 3) {
            System.err.println("usage: java -jar messenger.jar USER TOKEN-URL SERVER-URL...");
            System.exit(2);
        }
        var connection = new Connection(List.of(args).subList(2, args.length), () -> {
            try (var answer = URI.create(args[1]).toURL().openStream()) {
                return new String(answer.readAllBytes(), StandardCharsets.UTF_8).strip();
            }
        });
        try (var messenger = new Messenger(args[0], connection, this)) {
            for (String line; (line = IO.readln()) != null; ) {
                var words = line.split(" ", 2);
                if (words.length == 2) {
                    messenger.send(words[0], words[1]);
                } else {
                    IO.println("* write ADDRESS TEXT");
                }
            }
        }
        System.exit(0);
    }

    /** What users write must not control the terminal. */
    private static void show(String format, Object... values) {
        IO.println(format.formatted(values).replaceAll("\\p{Cc}", " "));
    }

    @Override
    public void entry(Entry entry) {
        var what = switch (entry.getKind()) {
            case MESSAGE -> entry.getText() != null ? entry.getText() : "(no text)";
            case EDIT -> "(edits %s) %s".formatted(entry.getTarget(), entry.getText());
            case DELETE -> "(deletes %s)".formatted(entry.getTarget());
            case FAILED -> "(has not got %s)".formatted(entry.getTarget());
            default -> null;
        };
        if (what != null) {
            show("[%s] %s: %s", entry.getChat(), entry.getFrom(), what);
        }
    }

    @Override
    public void typing(Typing typing) {
        show("* %s %s", typing.getFrom(), typing.getTyping() ? "is typing" : "has stopped typing");
    }

    @Override
    public void online(OnlineState state) {
        show("* %s is %s", state.getJid(), state.getOnline() ? "online" : "offline");
    }

    @Override
    public void connected(boolean isConnected) {
        show(isConnected ? "* connected" : "* not connected");
    }

    @Override
    public void reset() {
        show("* loading");
    }

    @Override
    public void refused(String what, String reason) {
        show("* refused: %s: %s", what, reason);
    }
}
