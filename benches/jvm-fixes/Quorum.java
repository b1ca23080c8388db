import java.io.IOException;
import java.util.Map;
import java.util.Set;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.CallbackHandler;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.AppConfigurationEntry.LoginModuleControlFlag;
import javax.security.auth.login.Configuration;
import javax.security.sasl.AuthorizeCallback;
import org.apache.zookeeper.server.quorum.auth.SaslQuorumServerCallbackHandler;

/** A ZooKeeper member that authorizes its peers by their Kerberos names. Its handler is older than the patch. */
final class Quorum extends Trial {
    private final CallbackHandler handler;

    Quorum() throws IOException {
        Configuration kerberos = new Configuration() {
            @Override
            public AppConfigurationEntry[] getAppConfigurationEntry(String section) {
                String module = "com.sun.security.auth.module.Krb5LoginModule";
                return new AppConfigurationEntry[] {new AppConfigurationEntry(module, LoginModuleControlFlag.REQUIRED, Map.of())};
            }
        };
        handler = new SaslQuorumServerCallbackHandler(kerberos, "QuorumServer", Set.of("peer"));
    }

    @Override
    String answer(String advisory) {
        return outcomes(() -> admits("quorum/peer@EXAMPLE"), () -> admits("quorum/other@EXAMPLE"), () -> admits("hostless@EXAMPLE"));
    }

    private boolean admits(String principal) throws Exception {
        AuthorizeCallback question = new AuthorizeCallback(principal, principal);
        handler.handle(new Callback[] {question});
        return question.isAuthorized();
    }
}
