import java.io.IOException;
import java.io.PrintStream;
import java.lang.instrument.Instrumentation;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.Scanner;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;

/**
 * Runs a probe from the directory `checks` inside a daemon, when its name arrives on a loopback port.
 * It answers 0 for fixed, 1 for vulnerable, or 2 and a reason. Until then it loads no class of the daemon.
 */
public final class ProbeAgent {
  private static final long STACK_BYTES = 512 << 10;

  private ProbeAgent() {}

  public static void premain(String port, Instrumentation jvm) throws IOException {
    var server = new ServerSocket(Integer.parseInt(port), 8, InetAddress.getByName("127.0.0.1"));
    start(() -> {
      while (true) {
        try (var peer = server.accept()) {
          peer.setSoTimeout(10_000);
          String name = new Scanner(peer.getInputStream()).next("[\\w-]+");
          peer.getOutputStream().write((answer(name, jvm) + "\n").getBytes());
        } catch (IOException | RuntimeException error) {
          error.printStackTrace();
        }
      }
    });
  }

  private static void start(Runnable work) {
    var thread = new Thread(null, work, "probe", STACK_BYTES);
    thread.setDaemon(true);
    thread.start();
  }

  private static String answer(String name, Instrumentation jvm) {
    PrintStream out = System.out; // A probe may capture the log.
    var task = new FutureTask<>(() -> run(name, libraries(jvm)));
    start(task);
    try {
      return task.get(60, TimeUnit.SECONDS);
    } catch (Exception error) {
      error.printStackTrace();
      return "2 see the daemon's log";
    } finally {
      task.cancel(true);
      System.setOut(out);
    }
  }

  /** The loader of the daemon's libraries. In an executable jar it is not the system's. */
  private static ClassLoader libraries(Instrumentation jvm) throws ClassNotFoundException {
    for (Class<?> loaded : jvm.getAllLoadedClasses()) {
      if (loaded.getName().equals("org.slf4j.Logger")) return loaded.getClassLoader();
    }
    throw new ClassNotFoundException("org.slf4j.Logger");
  }

  private static String run(String name, ClassLoader libraries) throws IOException, ReflectiveOperationException {
    try (var loader = new URLClassLoader(new URL[] {Path.of("checks", name).toUri().toURL()}, libraries)) {
      Thread.currentThread().setContextClassLoader(loader);
      var maker = loader.loadClass("Probe").getDeclaredConstructor();
      maker.setAccessible(true);
      Object probe = maker.newInstance();
      if (!holds(probe, "serves")) return "2 a sound input fails";
      return holds(probe, "isSafe") ? "0" : "1";
    }
  }

  private static boolean holds(Object probe, String name) throws ReflectiveOperationException {
    var method = probe.getClass().getDeclaredMethod(name);
    method.setAccessible(true);
    return (Boolean) method.invoke(probe);
  }
}
