import jakarta.servlet.Servlet;
import java.io.IOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.catalina.Context;
import org.apache.catalina.LifecycleException;
import org.apache.catalina.Wrapper;
import org.apache.catalina.servlets.DefaultServlet;
import org.apache.catalina.startup.Tomcat;

/** A second Tomcat on loopback, for the parts that the application doesn't use. */
class Site implements AutoCloseable {
  final Path base = Files.createTempDirectory(Path.of("").toAbsolutePath(), "site");
  final Tomcat tomcat = new Tomcat();
  final Context context;
  final Wrapper servlet;

  Site() throws IOException {
    this(new DefaultServlet());
  }

  Site(Servlet handler) throws IOException {
    tomcat.setBaseDir(base.toString());
    tomcat.setPort(0);
    tomcat.getConnector().setProperty("address", "127.0.0.1");
    context = tomcat.addContext("", Files.createDirectory(base.resolve("root")).toString());
    context.setParentClassLoader(Site.class.getClassLoader());
    servlet = Tomcat.addServlet(context, "main", handler);
    context.addServletMappingDecoded("/", "main");
  }

  /** Starts the server, sends one request, and returns the whole response. */
  String ask(String methodAndTarget, String body, String... fields) throws IOException, LifecycleException {
    tomcat.start();
    var request = new StringBuilder(methodAndTarget + " HTTP/1.0\r\nContent-Length: " + body.length() + "\r\n");
    for (String field : fields) request.append(field).append("\r\n");
    try (var peer = new Socket("127.0.0.1", tomcat.getConnector().getLocalPort())) {
      peer.setSoTimeout(20_000);
      peer.getOutputStream().write((request + "\r\n" + body).getBytes());
      return new String(peer.getInputStream().readNBytes(1 << 16));
    }
  }

  @Override
  public void close() throws LifecycleException {
    tomcat.stop();
    tomcat.destroy();
  }
}
