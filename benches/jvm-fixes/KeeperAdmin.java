import java.io.IOException;
import java.lang.reflect.Proxy;
import org.apache.zookeeper.server.auth.IPAuthenticationProvider;

/** Who ZooKeeper's admin server takes a client for. Its provider is older than the patch, and the requests are mocks. */
final class KeeperAdmin extends Trial {
    private final Object provider = new IPAuthenticationProvider();

    KeeperAdmin() throws IOException {
        standIn("javax.servlet.http", "interface HttpServletRequest { String getHeader(String name); String getRemoteAddr(); }");
    }

    @Override
    String answer(String advisory) {
        return outcomes(() -> identify(null), () -> identify("127.0.0.2"));
    }

    private Object identify(String forwardedFor) throws Exception {
        Class<?> type = Class.forName("javax.servlet.http.HttpServletRequest");
        Object request = Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type},
            (self, method, arguments) -> method.getName().equals("getHeader") ? forwardedFor : "127.0.0.1");
        return provider.getClass().getMethod("handleAuthentication", type, byte[].class).invoke(provider, request, null);
    }
}
