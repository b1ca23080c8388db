import java.io.PrintWriter;
import java.io.StringWriter;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.Scanner;
import java.util.concurrent.Callable;

/** A service around one class in `probes`. The objects of a probe are made at startup, so they are older than any patch. */
abstract class Host {
  /** Whether the library handles a sound input. */
  abstract boolean serves() throws Exception;

  abstract boolean isSafe() throws Exception;

  /** A supply of objects that can be used only once. */
  static <T> Iterator<T> early(Callable<T> maker) {
    var all = new ArrayList<T>();
    try {
      while (all.size() < 2000) all.add(maker.call());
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

  public static void main(String[] arguments) throws Exception {
    Host probe = (Host) Class.forName("Probe").getDeclaredConstructor().newInstance();
    try (var server = new ServerSocket(8080, 8, InetAddress.getLoopbackAddress())) {
      while (true) {
        try (var peer = server.accept()) {
          String word = new Scanner(peer.getInputStream()).next();
          boolean passes = word.equals("ready") || (word.equals("load") ? probe.serves() : probe.isSafe());
          peer.getOutputStream().write((passes ? "0\n" : "1\n").getBytes());
        } catch (Exception error) {
          error.printStackTrace();
        }
      }
    }
  }
}
