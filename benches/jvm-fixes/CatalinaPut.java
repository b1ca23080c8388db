import java.io.File;
import java.io.InputStream;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.UnaryOperator;
import javax.servlet.ReadListener;
import javax.servlet.ServletContext;
import javax.servlet.ServletInputStream;
import javax.servlet.http.HttpServletRequest;
import javax.servlet.http.HttpServletResponse;
import org.apache.catalina.WebResource;
import org.apache.catalina.servlets.DefaultServlet;
import org.apache.catalina.webresources.EmptyResource;
import org.apache.catalina.webresources.EmptyResourceSet;
import org.apache.catalina.webresources.StandardRoot;

/** Its servlet is older than the patch. The container is a mock, since Tomcat 9.0.99 starts on Java 17 only with `--add-opens`. */
final class CatalinaPut extends Trial {
    private final Uploads servlet = new Uploads();

    static final class Root extends StandardRoot {
        Root() {
            setMainResources(new EmptyResourceSet(this) {
                @Override public boolean isReadOnly() { return false; }
            });
        }

        @Override public WebResource getResource(String path) { return new EmptyResource(this, path); }
        @Override public boolean write(String path, InputStream content, boolean overwrite) { return true; }
    }

    static final class Body extends ServletInputStream {
        @Override public int read() { return -1; }
        @Override public boolean isFinished() { return true; }
        @Override public boolean isReady() { return true; }
        @Override public void setReadListener(ReadListener listener) {}
    }

    static final class Uploads extends DefaultServlet {
        private static final long serialVersionUID = 1;

        Uploads() {
            readOnly = false;
            resources = new Root();
        }

        @Override
        public ServletContext getServletContext() {
            return mock(ServletContext.class, Map.of(ServletContext.TEMPDIR, new File("."))::get);
        }
    }

    @Override
    String answer(String advisory) {
        return outcomes(() -> put("Unknown"), () -> put("Content-Range"));
    }

    /** The old code leaves a partial upload under the client's name, in the directory that also holds saved sessions. */
    private String put(String header) throws Exception {
        Map<String, Object> request = Map.of("getMethod", "PUT", "getServletPath", "/file", "getInputStream", new Body(), header, "bytes 0-0/2");
        List<Object> status = new ArrayList<>();
        servlet.service(mock(HttpServletRequest.class, request::get), mock(HttpServletResponse.class, status::add));
        return status + " copy left: " + new File(".file").delete();
    }

    /** Answers by the first argument, or else by the name of the method. */
    private static <T> T mock(Class<T> type, UnaryOperator<Object> answers) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type},
            (self, method, arguments) -> answers.apply(arguments == null ? method.getName() : arguments[0])));
    }
}
