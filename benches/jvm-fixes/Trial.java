import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.spi.ToolProvider;

/** Usage: Trial PROBE CLASS… It initialises the classes, and gives each line of its input to the probe. */
public abstract class Trial {
    /** Something that may fail. */
    interface Attempt {
        Object run() throws Exception;
    }

    Trial() {}

    /** What the library does with sound input, and with the input of an advisory. */
    abstract String answer(String advisory) throws Exception;

    public static void main(String[] arguments) throws Exception {
        Trial probe = arguments[0].isEmpty() ? null : (Trial) Class.forName(arguments[0]).getDeclaredConstructor().newInstance();
        for (int i = 1; i < arguments.length; i++) {
            try {
                Class.forName(arguments[i]);
            } catch (NoClassDefFoundError | UnsatisfiedLinkError | ExceptionInInitializerError optional) {
                System.err.println(arguments[i] + " needs an optional library: " + optional);
            }
        }
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            System.out.println("answer: " + (probe == null ? "" : probe.answer(line).replaceAll("\\s+", " ")));
        }
        System.exit(0);
    }

    /** Objects that an input uses up, made now to be older than the patch: two for each of the four answers. */
    static <T> Iterator<T> stock(Callable<T> maker) throws Exception {
        List<T> all = new ArrayList<>();
        while (all.size() < 8) {
            all.add(maker.call());
        }
        return all.iterator();
    }

    /** Puts a type on the class path, in place of one that the library needs and Maven doesn't bring with it. */
    static void standIn(String space, String declaration) throws IOException {
        Path source = Files.createDirectories(Path.of("stand-ins")).resolve(declaration.split(" ")[1] + ".java");
        Files.writeString(source, "package " + space + "; public " + declaration);
        if (ToolProvider.findFirst("javac").orElseThrow().run(System.err, System.err, "-cp", ".", "-d", ".", source.toString()) != 0) {
            throw new IOException(source + " doesn't compile");
        }
    }

    /** The result of each, or the class of what it throws. */
    static String outcomes(Attempt... attempts) {
        StringBuilder all = new StringBuilder();
        for (Attempt attempt : attempts) {
            try {
                all.append(attempt.run()).append("; ");
            } catch (Exception | StackOverflowError thrown) {
                all.append(thrown.getClass().getName()).append("; ");
            }
        }
        return all.toString();
    }
}
