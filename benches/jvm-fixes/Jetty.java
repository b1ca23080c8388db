import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import org.eclipse.jetty.http.HttpParser;
import org.eclipse.jetty.http.HttpURI;

final class Jetty extends Trial {
    private final HttpURI uri = new HttpURI("http://a/");

    @Override
    String answer(String advisory) {
        boolean isAboutLength = advisory.equals("CVE-2023-40167");
        return outcomes(() -> parse("1"), () -> withPath("/b"), () -> isAboutLength ? parse("+1") : withPath("@b"));
    }

    /** A path without a slash runs into the host. */
    private String withPath(String path) {
        uri.setPath(path);
        return uri.toString();
    }

    /** The events of a request with this length. */
    private static List<String> parse(String length) {
        List<String> events = new ArrayList<>();
        Class<?>[] types = {HttpParser.RequestHandler.class};
        Object handler = Proxy.newProxyInstance(Jetty.class.getClassLoader(), types, (self, method, arguments) -> {
            events.add(method.getName());
            return method.getReturnType() == int.class ? (Object) 0 : (Object) false;
        });
        String request = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: " + length + "\r\n\r\na";
        new HttpParser((HttpParser.RequestHandler) handler).parseNext(StandardCharsets.US_ASCII.encode(request));
        return events;
    }
}
