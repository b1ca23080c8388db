import io.netty.buffer.Unpooled;
import io.netty.channel.embedded.EmbeddedChannel;
import io.netty.handler.codec.http.HttpRequestDecoder;
import io.netty.util.ReferenceCountUtil;
import java.io.IOException;
import java.io.InputStream;
import java.lang.instrument.ClassDefinition;
import java.lang.instrument.Instrumentation;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/**
 * Answers `time` with the CPU time for some requests, and `DIRECTORY CLASS…` after it has redefined these classes itself.
 * The directory `same` stands for the files that they were loaded from.
 */
public final class Cost extends Trial {
    private static final byte[] REQUEST = ("POST /index.html HTTP/1.1\r\nHost: example.org\r\nAccept: */*\r\nUser-Agent: bench\r\n"
        + "Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n").getBytes(StandardCharsets.US_ASCII);
    private static Instrumentation tools;
    private final EmbeddedChannel connection = new EmbeddedChannel(new HttpRequestDecoder());

    Cost() {}

    public static void premain(String options, Instrumentation given) {
        tools = given;
    }

    public static void agentmain(String options, Instrumentation given) {
        tools = given;
    }

    private static byte[] file(String directory, String name) throws IOException {
        try (InputStream file = directory.equals("same")
                ? ClassLoader.getSystemResourceAsStream(name.replace('.', '/') + ".class")
                : Files.newInputStream(Path.of(directory, name))) {
            return file.readAllBytes();
        }
    }

    @Override
    String answer(String line) throws Exception {
        String[] words = line.split(" ");
        List<ClassDefinition> classes = new ArrayList<>();
        for (int i = 1; i < words.length; i++) {
            classes.add(new ClassDefinition(Class.forName(words[i]), file(words[0], words[i])));
        }
        if (!classes.isEmpty()) {
            tools.redefineClasses(classes.toArray(new ClassDefinition[0]));
            return "";
        }
        long start = ManagementFactory.getThreadMXBean().getCurrentThreadCpuTime();
        for (int i = 0; i < 100_000; i++) {
            connection.writeInbound(Unpooled.wrappedBuffer(REQUEST));
            for (Object part = connection.readInbound(); part != null; part = connection.readInbound()) {
                ReferenceCountUtil.release(part);
            }
        }
        return Long.toString(ManagementFactory.getThreadMXBean().getCurrentThreadCpuTime() - start);
    }
}
