import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;

/** Links each class of some jars, and does so again for each connection. A class that the verifier refuses ends it. */
final class Loader extends URLClassLoader {
    /** Lists the classes that the patch fixes on load. A JVM that has loaded one refuses the patch. */
    private static final Path DEFERRED = Path.of("lib", "deferred");

    private final List<String> deferred = Files.exists(DEFERRED) ? Files.readAllLines(DEFERRED) : List.of();

    private Loader() throws IOException {
        super(new URL[0], ClassLoader.getPlatformClassLoader());
        for (String path : System.getProperty("java.class.path").split(File.pathSeparator)) {
            addURL(Path.of(path).toUri().toURL());
        }
    }

    public static void main(String[] arguments) throws IOException {
        Loader loader = new Loader();
        List<JarFile> jars = new ArrayList<>();
        for (String path : arguments) {
            jars.add(new JarFile(path));
        }
        jars.forEach(loader::link);
        try (ServerSocket port = new ServerSocket(8080, 64, InetAddress.getLoopbackAddress())) {
            while (true) {
                port.accept().close();
                jars.forEach(loader::link);
            }
        }
    }

    @Override
    protected Class<?> findClass(String name) throws ClassNotFoundException {
        if (deferred.contains(name)) {
            throw new ClassNotFoundException(name);
        }
        return super.findClass(name);
    }

    private void link(JarFile jar) {
        jar.stream().map(JarEntry::getName).filter(name -> name.endsWith(".class") && !name.contains("-")).forEach(this::link);
    }

    private void link(String file) {
        String name = file.substring(0, file.lastIndexOf('.')).replace('/', '.');
        try {
            Class.forName(name, false, this).getDeclaredConstructors();
        } catch (ClassNotFoundException | NoClassDefFoundError missing) {
            // It needs an optional library, or a deferred class.
        }
    }
}
