import java.io.IOException;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import javax.servlet.http.HttpServlet;
import javax.servlet.http.HttpServletRequest;
import javax.servlet.http.HttpServletResponse;
import org.apache.catalina.Context;
import org.apache.catalina.LifecycleException;
import org.apache.catalina.core.StandardHost;
import org.apache.catalina.startup.Tomcat;

/** A Tomcat on loopback, which runs since before the patch. */
final class Catalina extends Trial {
    private static final String CHUNKS = "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n";
    private final Tomcat server = new Tomcat();

    static final class Reader extends HttpServlet {
        private static final long serialVersionUID = 1;

        @Override
        protected void service(HttpServletRequest request, HttpServletResponse response) throws IOException {
            if (request.getHeader("Fail") != null) {
                response.sendError(400, request.getHeader("Fail"));
                return;
            }
            try {
                response.getWriter().print("read " + request.getInputStream().readAllBytes().length);
            } catch (IOException failure) {
                response.getWriter().print("failed: " + failure.getMessage());
            }
        }
    }

    Catalina() throws LifecycleException {
        server.setPort(0);
        server.getConnector().setProperty("address", "127.0.0.1");
        server.getConnector().setProperty("rejectIllegalHeader", "false");
        server.getConnector().setProperty("maxTrailerSize", "64");
        ((StandardHost) server.getHost()).setErrorReportValveClass("org.apache.catalina.valves.JsonErrorReportValve");
        Context context = server.addContext("", null);
        Tomcat.addServlet(context, "reader", new Reader());
        context.addServletMappingDecoded("/", "reader");
        server.start();
    }

    @Override
    String answer(String advisory) {
        return outcomes(() -> ask(CHUNKS + "\r\n"), () -> ask(switch (advisory) {
            case "CVE-2022-42252" -> "Content-Length: 1\u007f\r\n\r\na";
            case "CVE-2022-45143" -> "Fail: a\", \"more\": \"b\r\n\r\n";
            case "CVE-2023-45648" -> CHUNKS + "bad name: a\r\n\r\n";
            default -> CHUNKS + "long: " + "a".repeat(100) + "\r\n\r\n";
        }));
    }

    private String ask(String rest) throws IOException {
        try (Socket socket = new Socket("127.0.0.1", server.getConnector().getLocalPort())) {
            socket.setSoTimeout(20_000);
            socket.getOutputStream().write(("POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n" + rest).getBytes(StandardCharsets.US_ASCII));
            return new String(socket.getInputStream().readAllBytes(), StandardCharsets.US_ASCII).replaceAll("(?s)\r\n.*?\r\n\r\n", "");
        }
    }
}
