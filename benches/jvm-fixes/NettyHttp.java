import io.netty.buffer.Unpooled;
import io.netty.channel.embedded.EmbeddedChannel;
import io.netty.handler.codec.http.DefaultFullHttpRequest;
import io.netty.handler.codec.http.DefaultHttpRequest;
import io.netty.handler.codec.http.HttpMethod;
import io.netty.handler.codec.http.HttpObject;
import io.netty.handler.codec.http.HttpRequestDecoder;
import io.netty.handler.codec.http.HttpVersion;
import io.netty.handler.codec.http.multipart.HttpPostRequestDecoder;
import io.netty.util.ReferenceCountUtil;
import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.Queue;

/** Its decoders are older than the patch, as those of open connections are. */
final class NettyHttp extends Trial {
    private static final String START = "POST / HTTP/1.1\r\nHost: a\r\n";
    private final Queue<EmbeddedChannel> connections = new ArrayDeque<>();

    NettyHttp() {
        for (int i = 0; i < 16; i++) {
            connections.add(new EmbeddedChannel(new HttpRequestDecoder()));
        }
    }

    @Override
    String answer(String advisory) {
        return outcomes(() -> decode("Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n"), () -> form(3), () -> switch (advisory) {
            case "CVE-2019-16869" -> decode("Content-Length : 0\r\n\r\n");
            case "CVE-2019-20444" -> decode("Content-Length: 0\r\nColonless\r\n\r\n");
            case "CVE-2021-43797" -> decode("\u001cContent-Length: 0\r\n\r\n");
            case "CVE-2024-29025" -> form(200);
            case "CVE-2025-58056" -> decode("Content-Length: 0\n\r\n");
            default -> new DefaultHttpRequest(HttpVersion.HTTP_1_1, HttpMethod.GET, "/a HTTP/1.1\r\nHost: b").uri();
        });
    }

    private String decode(String rest) {
        EmbeddedChannel connection = connections.remove();
        connection.writeInbound(Unpooled.copiedBuffer(START + rest, StandardCharsets.US_ASCII));
        StringBuilder parts = new StringBuilder();
        for (HttpObject part = connection.readInbound(); part != null; part = connection.readInbound()) {
            parts.append(part.decoderResult().isSuccess() ? "taken " : "refused ");
            ReferenceCountUtil.release(part);
        }
        return parts.toString();
    }

    private static int form(int fields) {
        byte[] body = ("a=b&".repeat(fields - 1) + "a=b").getBytes(StandardCharsets.US_ASCII);
        return new HttpPostRequestDecoder(new DefaultFullHttpRequest(HttpVersion.HTTP_1_1, HttpMethod.POST, "/", Unpooled.wrappedBuffer(body)))
            .getBodyHttpDatas().size();
    }
}
