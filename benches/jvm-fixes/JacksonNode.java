import com.fasterxml.jackson.databind.node.TextNode;
import com.sun.management.ThreadMXBean;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.ObjectInputStream;
import java.io.ObjectOutputStream;
import java.lang.management.ManagementFactory;
import java.nio.ByteBuffer;

/** Reads a node that was serialized before the patch. The old code allocates whatever length it claims. */
final class JacksonNode extends Trial {
    private final ThreadMXBean threads = (ThreadMXBean) ManagementFactory.getThreadMXBean();
    private final ByteArrayOutputStream saved = new ByteArrayOutputStream();

    JacksonNode() throws IOException {
        try (ObjectOutputStream output = new ObjectOutputStream(saved)) {
            output.writeObject(new TextNode("a"));
        }
    }

    @Override
    String answer(String advisory) {
        String sound = outcomes(() -> read(3));
        long before = threads.getCurrentThreadAllocatedBytes();
        return sound + outcomes(() -> read(32 << 20), () -> threads.getCurrentThreadAllocatedBytes() - before >= 32 << 20);
    }

    /** The stream ends with the length, three bytes of JSON and a mark. */
    private Object read(int claimed) throws Exception {
        byte[] bytes = ByteBuffer.wrap(saved.toByteArray()).putInt(saved.size() - 8, claimed).array();
        return new ObjectInputStream(new ByteArrayInputStream(bytes)).readObject();
    }
}
