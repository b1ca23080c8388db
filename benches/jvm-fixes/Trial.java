import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;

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
            } catch (NoClassDefFoundError optional) {
                System.err.println(arguments[i] + " needs an optional library: " + optional);
            }
        }
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            System.out.println("answer: " + (probe == null ? "" : probe.answer(line).replaceAll("\\s+", " ")));
        }
        System.exit(0);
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
