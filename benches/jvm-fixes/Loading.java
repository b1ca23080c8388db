import com.fasterxml.jackson.core.Version;
import com.fasterxml.jackson.databind.cfg.PackageVersion;
import java.lang.management.ManagementFactory;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.List;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;

/** Answers the path of a jar with the CPU time that a new class loader takes to load and link all its classes. */
public final class Loading extends Trial {
    /** It makes the JVM open the jar that gets the patch. */
    final Version patched = PackageVersion.VERSION;

    Loading() {}

    @Override
    String answer(String path) throws Exception {
        System.gc();
        try (JarFile jar = new JarFile(path); URLClassLoader loader = new URLClassLoader(new URL[] {Path.of(path).toUri().toURL()})) {
            List<String> files = jar.stream().map(JarEntry::getName).filter(name -> name.endsWith(".class")).toList();
            int linked = 0;
            long start = ManagementFactory.getThreadMXBean().getCurrentThreadCpuTime();
            for (String file : files) {
                try {
                    loader.loadClass(file.substring(0, file.lastIndexOf('.')).replace('/', '.')).getDeclaredConstructors();
                    linked++;
                } catch (LinkageError needsAnotherLibrary) {
                    continue;
                }
            }
            long time = ManagementFactory.getThreadMXBean().getCurrentThreadCpuTime() - start;
            if (2 * linked < files.size()) {
                throw new IllegalStateException("most classes of " + path + " don't link");
            }
            return Long.toString(time);
        }
    }
}
