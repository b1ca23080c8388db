import java.util.Map;
import org.apache.logging.log4j.core.lookup.StrSubstitutor;
import org.apache.logging.log4j.core.net.JndiManager;

final class Log4j extends Trial {
    private final StrSubstitutor substitutor = new StrSubstitutor(Map.of("sound", "value", "loop", "${loop}"));

    @Override
    String answer(String advisory) {
        boolean isAboutLoop = advisory.equals("CVE-2021-45105");
        return outcomes(() -> substitutor.replace("${sound}"), () -> isAboutLoop ? substitutor.replace("${loop}") : lookUp());
    }

    /** No service has this name, so a lookup that is tried fails. */
    private static Object lookUp() throws Exception {
        try (JndiManager manager = JndiManager.getDefaultManager()) {
            return manager.lookup("java:comp/env/name");
        }
    }
}
