import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.util.Base64;
import javax.crypto.Mac;
import javax.crypto.SecretKeyFactory;
import javax.crypto.spec.PBEKeySpec;
import javax.crypto.spec.SecretKeySpec;

/**
 * Usage: Probe HOST PORT MODE. It logs in with SCRAM, by RFC 5802.
 *
 * <pre>
 * load     begins some logins
 * sees     succeeds if root can log in
 * closed   exits with 0 if a login with another nonce than the server's is refused, and with 1 if not (CVE-2024-56128)
 * </pre>
 */
final class Probe {
    private static final int HANDSHAKE = 17, AUTHENTICATE = 36;
    private static final String FIRST = "n=root,r=client";

    private final Socket socket;
    private final String challenge;

    private Probe(String[] arguments) throws IOException {
        socket = new Socket(arguments[0], Integer.parseInt(arguments[1]));
        socket.setSoTimeout(20_000);
        ask(HANDSHAKE, 1, ByteBuffer.allocate(15).putShort((short) 13).put("SCRAM-SHA-256".getBytes(UTF_8)));
        challenge = authenticate("n,," + FIRST);
        if (challenge == null) {
            throw new IOException("the server doesn't know root");
        }
    }

    public static void main(String[] arguments) {
        try {
            for (int i = arguments[2].equals("load") ? 20 : 0; i > 0; i--) {
                new Probe(arguments).socket.close();
            }
            boolean isHonest = arguments[2].equals("sees");
            System.exit(arguments[2].equals("load") || new Probe(arguments).logsIn(isHonest) == isHonest ? 0 : 1);
        } catch (IOException | GeneralSecurityException | RuntimeException failure) {
            System.err.println(failure);
            System.exit(2);
        }
    }

    private boolean logsIn(boolean isHonest) throws IOException, GeneralSecurityException {
        String[] parts = challenge.split(",");
        byte[] salt = Base64.getDecoder().decode(parts[1].substring(2));
        PBEKeySpec password = new PBEKeySpec("drill".toCharArray(), salt, Integer.parseInt(parts[2].substring(2)), 256);
        byte[] key = hmac(SecretKeyFactory.getInstance("PBKDF2WithHmacSHA256").generateSecret(password).getEncoded(), "Client Key");
        String last = "c=biws," + (isHonest ? parts[0] : "r=another");
        byte[] proof = hmac(MessageDigest.getInstance("SHA-256").digest(key), FIRST + "," + challenge + "," + last);
        for (int i = 0; i < proof.length; i++) {
            proof[i] ^= key[i];
        }
        return authenticate(last + ",p=" + Base64.getEncoder().encodeToString(proof)) != null;
    }

    private static byte[] hmac(byte[] key, String text) throws GeneralSecurityException {
        Mac mac = Mac.getInstance("HmacSHA256");
        mac.init(new SecretKeySpec(key, "HmacSHA256"));
        return mac.doFinal(text.getBytes(UTF_8));
    }

    /** The server's next message, or null if it refuses. */
    private String authenticate(String message) throws IOException {
        ByteBuffer answer = ask(AUTHENTICATE, 0, ByteBuffer.allocate(4 + message.length()).putInt(message.length()).put(message.getBytes(UTF_8)));
        int start = 12 + Math.max(0, answer.getShort(6));
        return answer.getShort(4) == 0 ? new String(answer.array(), start, answer.limit() - start, UTF_8) : null;
    }

    private ByteBuffer ask(int api, int version, ByteBuffer body) throws IOException {
        ByteBuffer request = ByteBuffer.allocate(14 + body.limit()).putInt(10 + body.limit());
        request.putShort((short) api).putShort((short) version).putInt(0).putShort((short) 0).put(body.array());
        socket.getOutputStream().write(request.array());
        DataInputStream in = new DataInputStream(socket.getInputStream());
        byte[] answer = new byte[in.readInt()];
        in.readFully(answer);
        return ByteBuffer.wrap(answer);
    }
}
