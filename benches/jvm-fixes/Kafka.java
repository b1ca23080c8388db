import java.nio.ByteBuffer;
import java.util.Map;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.security.JaasContext;

final class Kafka extends Trial {
    @Override
    String answer(String advisory) {
        if (advisory.equals("CVE-2022-34917")) {
            return outcomes(() -> read(4), () -> read(1_000_000));
        }
        return outcomes(() -> module("Krb5"), () -> module("Jndi"));
    }

    /** A request of four bytes that claims a length. The old code allocates that much before it fails. */
    private static int read(int claimed) {
        return new SaslAuthenticateRequestData(new ByteBufferAccessor(ByteBuffer.allocate(8).putInt(0, claimed)), (short) 0).authBytes().length;
    }

    private static String module(String name) {
        Password entry = new Password("com.sun.security.auth.module." + name + "LoginModule required;");
        return JaasContext.loadClientContext(Map.of("sasl.jaas.config", entry)).name();
    }
}
