import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import javax.tools.ToolProvider;

/**
 * Usage: java CompileProbes.java CLASS_PATH SOURCE_PATH PROBE.java...
 * Compiles each probe into a directory of its own under `checks`. A probe whose library is missing gets none.
 */
public final class CompileProbes {
  private CompileProbes() {}

  public static void main(String[] arguments) throws IOException {
    Path checks = Files.createDirectories(Path.of("checks"));
    for (int i = 2; i < arguments.length; i++) {
      Path classes = Files.createTempDirectory(Files.createDirectories(Path.of("compiling")), null);
      String[] options = {"-proc:none", "-nowarn", "-cp", arguments[0], "-sourcepath", arguments[1], "-d", classes.toString(), arguments[i]};
      if (ToolProvider.getSystemJavaCompiler().run(null, null, null, options) != 0) continue;
      Files.move(classes, checks.resolve(Path.of(arguments[i]).getFileName().toString().replace(".java", "")));
    }
  }
}
