import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import javax.security.auth.login.AppConfigurationEntry.LoginModuleControlFlag;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import org.apache.kafka.common.security.plain.internals.PlainSaslServer;
import org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler;
import org.apache.kafka.common.security.scram.ScramCredential;
import org.apache.kafka.common.security.scram.ScramCredentialCallback;
import org.apache.kafka.common.security.scram.internals.ScramFormatter;
import org.apache.kafka.common.security.scram.internals.ScramMechanism;
import org.apache.kafka.common.security.scram.internals.ScramSaslServer;

/** Its logins by SCRAM have begun before the patch. CVE-2021-38153 changes only timing, so both releases answer alike. */
final class KafkaSasl extends Trial {
    private static final String HELLO = "n=user,r=nonce";
    private final ScramFormatter scram = new ScramFormatter(ScramMechanism.SCRAM_SHA_256);
    private final ScramCredential credential = scram.generateCredential("right", 4096);
    private final PlainServerCallbackHandler passwords = new PlainServerCallbackHandler();
    private final Iterator<Login> logins = stock(() -> {
        ScramSaslServer server = new ScramSaslServer(ScramMechanism.SCRAM_SHA_256, Map.of(),
            questions -> ((ScramCredentialCallback) questions[1]).scramCredential(credential));
        return new Login(server, new String(server.evaluateResponse(ScramFormatter.toBytes("n,," + HELLO)), StandardCharsets.UTF_8));
    });

    record Login(ScramSaslServer server, String challenge) {}

    KafkaSasl() throws Exception {
        var users = new AppConfigurationEntry(PlainLoginModule.class.getName(), LoginModuleControlFlag.REQUIRED, Map.of("user_user", "right"));
        passwords.configure(Map.of(), "PLAIN", List.of(users));
    }

    @Override
    String answer(String advisory) {
        if (advisory.equals("CVE-2024-56128")) {
            return outcomes(() -> finish("right", ""), () -> finish("right", "other"));
        }
        return outcomes(() -> finish("right", ""), () -> finish("wrong", ""), () -> plain("right"), () -> plain("righ"));
    }

    private boolean finish(String password, String afterNonce) throws Exception {
        Login login = logins.next();
        String reply = "c=biws," + login.challenge.split(",")[0] + afterNonce;
        byte[] key = scram.clientKey(scram.saltedPassword(password, credential.salt(), credential.iterations()));
        byte[] signature = scram.hmac(scram.hash(key), ScramFormatter.toBytes(String.join(",", HELLO, login.challenge, reply)));
        login.server.evaluateResponse(ScramFormatter.toBytes(reply + ",p=" + Base64.getEncoder().encodeToString(ScramFormatter.xor(key, signature))));
        return login.server.isComplete();
    }

    private boolean plain(String password) {
        PlainSaslServer server = new PlainSaslServer(passwords);
        server.evaluateResponse(ScramFormatter.toBytes("\0user\0" + password));
        return server.isComplete();
    }
}
