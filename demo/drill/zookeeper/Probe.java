import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;

/**
 * Usage: Probe HOST PORT MODE
 *
 * <pre>
 * load     makes some nodes
 * sees     succeeds if root hears of a node that only root may read
 * closed   exits with 0 if a guest doesn't hear of it, and with 1 if the guest does (CVE-2024-23944)
 * </pre>
 */
final class Probe {
    private static final int CREATE = 1, CLOSE = -11, LOG_IN = 100, WATCH = 106, EVENT = -1, EPHEMERAL = 1, ALL_RIGHTS = 31;

    private final Socket socket;

    private Probe(String[] arguments, boolean isRoot) throws IOException {
        socket = new Socket(arguments[0], Integer.parseInt(arguments[1]));
        socket.setSoTimeout(20_000);
        send(0, 0, 0, 30_000, 0, 0, "");
        receive();
        if (isRoot) {
            ask(LOG_IN, 0, "digest", "root:drill");
        }
    }

    public static void main(String[] arguments) {
        try {
            System.exit(run(arguments) ? 0 : 1);
        } catch (IOException | RuntimeException failure) {
            System.err.println(failure);
            System.exit(2);
        }
    }

    private static boolean run(String[] arguments) throws IOException {
        boolean isGuest = arguments[2].equals("closed");
        Probe owner = new Probe(arguments, true);
        Probe watcher = new Probe(arguments, !isGuest);
        String name = "/probe/".concat(Long.toString(System.nanoTime()));
        owner.ask(CREATE, "/probe", "", 1, ALL_RIGHTS, "world", "anyone", 0);
        watcher.ask(WATCH, "/probe", 1);
        for (int i = arguments[2].equals("load") ? 100 : 0; i > 0; i--) {
            owner.ask(CREATE, name + i, "", 1, ALL_RIGHTS, "world", "anyone", EPHEMERAL);
        }
        owner.ask(CREATE, name + "-secret", "", 1, ALL_RIGHTS, "auth", "", EPHEMERAL);
        owner.ask(CREATE, name + "-open", "", 1, ALL_RIGHTS, "world", "anyone", EPHEMERAL);
        boolean hasHeard = false;
        for (String event = ""; !event.contains(name + "-open"); event = new String(watcher.receive().array(), StandardCharsets.ISO_8859_1)) {
            hasHeard |= event.contains(name + "-secret");
        }
        watcher.ask(CLOSE);
        owner.ask(CLOSE);
        return arguments[2].equals("load") || hasHeard != isGuest;
    }

    private void ask(int operation, Object... parts) throws IOException {
        Object[] all = new Object[parts.length + 2];
        all[0] = 1;
        all[1] = operation;
        System.arraycopy(parts, 0, all, 2, parts.length);
        send(all);
        for (int id = EVENT; id == EVENT; ) {
            id = receive().getInt();
        }
    }

    private void send(Object... parts) throws IOException {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        DataOutputStream out = new DataOutputStream(bytes);
        out.writeInt(0);
        for (Object part : parts) {
            out.writeInt(part instanceof String ? ((String) part).length() : (Integer) part);
            out.writeBytes(part instanceof String ? (String) part : "");
        }
        socket.getOutputStream().write(ByteBuffer.wrap(bytes.toByteArray()).putInt(bytes.size() - 4).array());
    }

    private ByteBuffer receive() throws IOException {
        DataInputStream in = new DataInputStream(socket.getInputStream());
        byte[] answer = new byte[in.readInt()];
        in.readFully(answer);
        return ByteBuffer.wrap(answer);
    }
}
