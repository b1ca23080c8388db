import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.ArrayList;
import java.util.List;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;

/** Links each class of some jars, and does so again for each connection. A class that the verifier refuses ends it. */
final class Loader {
    private Loader() {}

    public static void main(String[] arguments) throws IOException {
        List<JarFile> jars = new ArrayList<>();
        for (String path : arguments) {
            jars.add(new JarFile(path));
        }
        jars.forEach(Loader::link);
        try (ServerSocket port = new ServerSocket(8080, 64, InetAddress.getLoopbackAddress())) {
            while (true) {
                port.accept().close();
                jars.forEach(Loader::link);
            }
        }
    }

    private static void link(JarFile jar) {
        jar.stream().map(JarEntry::getName).filter(name -> name.endsWith(".class") && !name.contains("-")).forEach(Loader::link);
    }

    private static void link(String file) {
        String name = file.substring(0, file.lastIndexOf('.')).replace('/', '.');
        try {
            Class.forName(name, false, ClassLoader.getSystemClassLoader()).getDeclaredConstructors();
        } catch (ClassNotFoundException | NoClassDefFoundError missing) {
            // It belongs to an optional library.
        }
    }
}
