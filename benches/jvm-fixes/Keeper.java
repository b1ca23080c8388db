import java.io.File;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.server.ServerCnxnFactory;
import org.apache.zookeeper.server.ZooKeeperServer;

/** A ZooKeeper on loopback with two sessions, all older than the patch. Only the owner may read `/closed`. */
final class Keeper extends Trial {
    private final ZooKeeper owner;
    private final ZooKeeper guest;

    Keeper() throws Exception {
        standIn("com.codahale.metrics", "interface Reservoir {}");
        standIn("com.codahale.metrics", "class Snapshot {}");
        standIn("com.codahale.metrics", "class UniformSnapshot extends Snapshot {}");
        standIn("com.codahale.metrics", "class Histogram { public Histogram(Reservoir all) {} public void update(long value) {} }");
        standIn("org.xerial.snappy", "class SnappyInputStream extends java.io.PipedInputStream {}");
        standIn("org.xerial.snappy", "class SnappyOutputStream extends java.io.PipedOutputStream {}");
        // Since Java 14, the client of 3.4 takes this for the name of its server.
        System.setProperty("jdk.net.hosts.file", Files.writeString(Path.of("hosts"), "127.0.0.1 localhost 127.0.0.1/<unresolved>").toString());
        System.setProperty("zookeeper.preAllocSize", "64");
        File data = Files.createTempDirectory(Path.of("."), "data").toFile();
        ServerCnxnFactory server = ServerCnxnFactory.createFactory(new InetSocketAddress("127.0.0.1", 0), 10);
        server.startup(new ZooKeeperServer(data, data, 30_000));
        owner = new ZooKeeper("127.0.0.1:" + server.getLocalPort(), 600_000, event -> {});
        guest = new ZooKeeper("127.0.0.1:" + server.getLocalPort(), 600_000, event -> {});
        owner.addAuthInfo("digest", "owner:word".getBytes(StandardCharsets.US_ASCII));
        owner.create("/closed", null, Ids.CREATOR_ALL_ACL, CreateMode.PERSISTENT);
    }

    @Override
    String answer(String advisory) {
        if (advisory.equals("CVE-2019-0201")) {
            return outcomes(() -> owner.getACL("/closed", null), () -> guest.getACL("/closed", null));
        }
        return outcomes(() -> firstEvent(owner), () -> firstEvent(guest));
    }

    /** Events come in order, so that of the open node is first only if the other one was withheld. */
    private String firstEvent(ZooKeeper client) throws Exception {
        BlockingQueue<String> events = new LinkedBlockingQueue<>();
        for (String path : List.of("/closed/child", "/open")) {
            client.exists(path, event -> events.add(event.getType() + " " + path));
            owner.create(path, null, path.equals("/open") ? Ids.OPEN_ACL_UNSAFE : Ids.CREATOR_ALL_ACL, CreateMode.PERSISTENT);
            owner.delete(path, -1);
        }
        return events.poll(20, TimeUnit.SECONDS);
    }
}
