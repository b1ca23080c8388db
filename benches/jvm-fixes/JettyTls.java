import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Iterator;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import org.eclipse.jetty.io.ByteArrayEndPoint;
import org.eclipse.jetty.io.MappedByteBufferPool;
import org.eclipse.jetty.io.ssl.SslConnection;

/** The old code waits for the rest of a record although its buffer is full, so a selector would call it for ever. */
final class JettyTls extends Trial {
    private final Iterator<SslConnection> connections = stock(() -> {
        SSLEngine engine = SSLContext.getDefault().createSSLEngine();
        engine.setUseClientMode(false);
        return new SslConnection(new MappedByteBufferPool(), task -> {}, new ByteArrayEndPoint(), engine);
    });

    JettyTls() throws Exception {}

    @Override
    String answer(String advisory) {
        return outcomes(() -> fill(100), () -> fill(20_000));
    }

    /** Reads a record of this length, whose last bytes are still to come. */
    private int fill(int length) throws IOException {
        SslConnection connection = connections.next();
        ByteBuffer record = ByteBuffer.allocate(length).put(new byte[] {22, 3, 3}).putShort((short) length);
        ((ByteArrayEndPoint) connection.getEndPoint()).addInput(record.rewind());
        return connection.getDecryptedEndPoint().fill(ByteBuffer.allocate(65_536).flip());
    }
}
