import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import java.util.Map;
import javax.servlet.ServletContext;
import javax.servlet.http.HttpServlet;
import javax.servlet.http.HttpServletRequest;
import javax.servlet.http.HttpServletResponse;
import org.apache.catalina.Context;
import org.apache.catalina.startup.Tomcat;
import org.apache.catalina.valves.rewrite.RewriteValve;
import org.apache.coyote.http2.Http2Protocol;

/** A Tomcat on loopback with a rewrite rule and HTTP/2, which runs since before the patch. */
final class CatalinaSite extends Trial {
    private final Tomcat server = new Tomcat();
    private final ServletContext site;

    /** Reads on after a failure, which must bring no bytes that the client hasn't sent. */
    static final class Reader extends HttpServlet {
        private static final long serialVersionUID = 1;

        @Override
        protected void service(HttpServletRequest request, HttpServletResponse response) throws IOException {
            Attempt read = () -> request.getInputStream().read() >= 0;
            getServletContext().setAttribute("reads", outcomes(read, read, read));
            response.getWriter().print(request.getPathInfo());
        }
    }

    CatalinaSite() throws Exception {
        Http2Protocol http2 = new Http2Protocol();
        http2.setMaxHeaderCount(6);
        server.setPort(0);
        server.getConnector().setProperty("address", "127.0.0.1");
        server.getConnector().setProperty("disableUploadTimeout", "false");
        server.getConnector().setProperty("connectionUploadTimeout", "100");
        // With asynchronous I/O, the fixed release itself sometimes sends no reply in HTTP/2.
        server.getConnector().setProperty("useAsyncIO", "false");
        server.getConnector().addUpgradeProtocol(http2);
        Context context = server.addContext("", null);
        Tomcat.addServlet(context, "reader", new Reader()).addMapping("/open/*");
        RewriteValve rules = new RewriteValve();
        context.getPipeline().addValve(rules);
        server.start();
        rules.setConfiguration("RewriteRule ^/go$ /open/%{QUERY_STRING}");
        site = context.getServletContext();
    }

    @Override
    String answer(String advisory) {
        return switch (advisory) {
            case "CVE-2024-21733" -> outcomes(() -> post("abc"), () -> post("a"));
            case "CVE-2024-24549" -> outcomes(() -> headers(1, true), () -> headers(4, false));
            default -> outcomes(() -> ask("GET /go?a", "\r\n"), () -> ask("GET /go?a/%2e%2e/b", "\r\n"));
        };
    }

    /** The rest of a short body never comes, so its read always times out. */
    private Object post(String body) throws IOException {
        site.removeAttribute("reads");
        ask("POST /open/a", "Content-Length: 3\r\n\r\n" + body);
        return site.getAttribute("reads");
    }

    /** The first reply to a `GET /` with more headers, and a ping. Too many must reset the stream before they are complete. */
    private String headers(int more, boolean isComplete) throws IOException {
        String block = "828684010161" + "0001780179".repeat(more);
        String request = "%06x01%02x00000001%s".formatted(block.length() / 2, isComplete ? 5 : 1, block);
        String settings = "000000040000000000";
        String ping = "000008060000000000" + "00".repeat(8);
        try (Socket socket = send("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")) {
            socket.getOutputStream().write(HexFormat.of().parseHex(settings + request + ping));
            DataInputStream input = new DataInputStream(socket.getInputStream());
            String reply = null;
            while (reply == null) {
                int lengthAndType = input.readInt();
                input.skipNBytes(5 + (lengthAndType >>> 8));
                reply = Map.of(1, "HEADERS", 3, "RST_STREAM", 7, "GOAWAY").get(lengthAndType & 0xff);
            }
            return reply;
        }
    }

    private String ask(String line, String rest) throws IOException {
        try (Socket socket = send(line + " HTTP/1.1\r\nHost: a\r\nConnection: close\r\n" + rest)) {
            return new String(socket.getInputStream().readAllBytes(), StandardCharsets.US_ASCII).replaceAll("(?s)\r\n.*?\r\n\r\n", "");
        }
    }

    private Socket send(String text) throws IOException {
        Socket socket = new Socket("127.0.0.1", server.getConnector().getLocalPort());
        socket.setSoTimeout(20_000);
        socket.getOutputStream().write(text.getBytes(StandardCharsets.US_ASCII));
        return socket;
    }
}
