import java.io.PrintWriter;
import java.io.StringWriter;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Callable;

/**
 * A service around one class in `probes`, and its second probe in `boundaries` if there is one.
 * The objects of a probe are made at startup, so they are older than any patch.
 */
abstract class Host {
  /** Whether the library handles a sound input. */
  abstract boolean serves() throws Exception;

  abstract boolean isSafe() throws Exception;

  /** A supply of objects that can be used only once. */
  static <T> Iterator<T> early(Callable<T> maker) {
    return early(2000, maker);
  }

  private static <T> Iterator<T> early(int count, Callable<T> maker) {
    var all = new ArrayList<T>();
    try {
      while (all.size() < count) all.add(maker.call());
    } catch (Exception error) {
      throw new IllegalStateException(error);
    }
    return all.iterator();
  }

  /** Whether an action ends with the expected error. Any other one is a mistake. */
  static boolean fails(Callable<?> action, String expected) {
    try {
      action.call();
      return false;
    } catch (Exception error) {
      var trace = new StringWriter();
      error.printStackTrace(new PrintWriter(trace));
      if (!trace.toString().contains(expected)) throw new IllegalStateException(error);
      return true;
    }
  }

  /** Calls a hidden method of an object or a class. */
  static Object call(Object target, String name, Object... arguments) throws Exception {
    for (var method : (target instanceof Class ? (Class<?>) target : target.getClass()).getDeclaredMethods()) {
      if (method.getName().equals(name) && method.trySetAccessible()) return method.invoke(target, arguments);
    }
    throw new NoSuchMethodException(name);
  }

  /** A second probe. Its constructor lists cases, each with the result that upstream's fixed release gives. */
  abstract static class Cases {
    static final String REFUSED = "refused";
    /** How often one process can run the cases. */
    private static final int RUNS = 6;

    interface Action<T> {
      Object on(T subject) throws Exception;
    }

    private record Case(String name, String expected, Callable<?> action) {}

    private final List<Case> cases = new ArrayList<>();
    private final Map<String, String> deviations = new HashMap<>();

    void expect(String name, Object expected, Callable<?> action) {
      cases.add(new Case(name, String.valueOf(expected), action));
    }

    /** Two cases: on an object that was made at startup, and on a new one. */
    <T> void expect(String name, Object expected, Callable<T> maker, Action<T> action) {
      var old = early(RUNS, maker);
      expect(name + ", old", expected, () -> action.on(old.next()));
      expect(name + ", new", expected, () -> action.on(maker.call()));
    }

    /** Also a third case, on an object whose caches the earlier runs have filled. */
    <T> void expectWithCaches(String name, Object expected, Callable<T> maker, Action<T> action) {
      T used = early(1, maker).next();
      expect(name + ", used", expected, () -> action.on(used));
      expect(name, expected, maker, action);
    }

    /** Lets a patched process give another result in the cases whose names start with a pattern. The recipe must state the difference. */
    void tolerate(String pattern, Object result) {
      var names = cases.stream().map(Case::name).filter(name -> name.matches("(?s)(" + pattern + ").*")).toList();
      if (names.isEmpty()) throw new IllegalArgumentException("no case matches " + pattern);
      names.forEach(name -> deviations.put(name, String.valueOf(result)));
    }

    /** The result of an action, or REFUSED if it ends with that kind of error. */
    static Object unless(Class<? extends Exception> refusal, Callable<?> action) throws Exception {
      try {
        return action.call();
      } catch (Exception error) {
        if (refusal.isInstance(error)) return REFUSED;
        throw error;
      }
    }

    /** The result of an action while a system property has a value. */
    static <T> T withProperty(String key, String value, Callable<T> action) throws Exception {
      String before = System.setProperty(key, value);
      try {
        return action.call();
      } finally {
        if (before == null) System.clearProperty(key);
        else System.setProperty(key, before);
      }
    }

    /** Runs all cases, and describes each that fails in one line. */
    List<String> failures(boolean tolerant) {
      var lines = new ArrayList<String>();
      for (Case one : cases) {
        String result;
        try {
          result = String.valueOf(one.action.call());
        } catch (Exception | LinkageError | StackOverflowError error) {
          result = error.toString();
        }
        if (tolerant && result.equals(deviations.get(one.name))) continue;
        if (!result.equals(one.expected)) lines.add(printable(one.name + ": expected " + one.expected + ", got " + result));
      }
      return lines;
    }

    private static String printable(String text) {
      var line = new StringBuilder();
      text.chars().limit(500).forEach(c -> line.append(c < ' ' || c > '~' ? String.format("<%02x>", c) : (char) c));
      return line.toString();
    }
  }

  private static Object make(String name) throws Exception {
    return Class.forName(name).getDeclaredConstructor().newInstance();
  }

  /** Runs the second probe without the first, and tolerates nothing. The exit code is 3 if a case fails, because 1 means a crash. */
  private static void runAlone(Cases second) {
    var failures = second.failures(false);
    failures.forEach(System.out::println);
    System.out.println(failures.size() + " of " + second.cases.size() + " cases fail");
    System.exit(failures.isEmpty() ? 0 : 3);
  }

  public static void main(String[] arguments) throws Exception {
    Cases second = Host.class.getResource("Boundaries.class") == null ? new Cases() {} : (Cases) make("Boundaries");
    if (List.of(arguments).contains("--boundaries")) runAlone(second);
    Host probe = (Host) make("Probe");
    try (var server = new ServerSocket(8080, 8, InetAddress.getLoopbackAddress())) {
      while (true) {
        try (var peer = server.accept()) {
          String word = new Scanner(peer.getInputStream()).next();
          var failures = new ArrayList<String>();
          if (word.equals("load") && !probe.serves()) failures.add("a sound input fails");
          if (word.equals("probe")) {
            if (!probe.isSafe()) failures.add("the first probe fails");
            failures.addAll(second.failures(true));
          }
          failures.add(0, failures.isEmpty() ? "0" : "1");
          peer.getOutputStream().write((String.join("\n", failures) + "\n").getBytes());
        } catch (Exception error) {
          error.printStackTrace();
        }
      }
    }
  }
}
