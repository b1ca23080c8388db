import java.io.File;
import java.io.IOException;
import java.util.List;
import org.apache.catalina.Session;
import org.apache.catalina.authenticator.Constants;
import org.apache.catalina.authenticator.FormAuthenticator;
import org.apache.catalina.authenticator.SavedRequest;
import org.apache.catalina.core.StandardContext;
import org.apache.catalina.session.FileStore;
import org.apache.catalina.session.StandardManager;

/** Its store, its session and its authenticator are older than the patch. */
final class CatalinaSession extends Trial {
    private final FileStore store = new FileStore();
    private final Form form = new Form();
    private final Session session;

    static final class Form extends FormAuthenticator {
        /** Where a user who has asked for this is sent after the login. */
        String target(Session session, String uri) {
            SavedRequest request = new SavedRequest();
            request.setRequestURI(uri);
            session.setNote(Constants.FORM_REQUEST_NOTE, request);
            return savedRequestURL(session);
        }
    }

    CatalinaSession() throws IOException {
        StandardManager manager = new StandardManager();
        manager.setContext(new StandardContext());
        session = manager.createSession("a");
        store.setManager(manager);
        for (String directory : List.of("outside", "sessions")) {
            store.setDirectory(new File(directory).getAbsolutePath());
            store.save(session);
        }
    }

    @Override
    String answer(String advisory) {
        if (advisory.equals("CVE-2020-9484")) {
            return outcomes(() -> store.load("a"), () -> store.load("../outside/a"));
        }
        return outcomes(() -> form.target(session, "/a/b"), () -> form.target(session, "//a/b"));
    }
}
