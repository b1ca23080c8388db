import io.netty.buffer.ByteBuf;
import io.netty.buffer.Unpooled;
import io.netty.channel.embedded.EmbeddedChannel;
import io.netty.handler.codec.http2.Http2CodecUtil;
import io.netty.handler.codec.http2.Http2FrameCodecBuilder;
import io.netty.handler.codec.http2.Http2HeadersFrame;
import java.util.HexFormat;

/** A connection of HTTP/2, which is open since before the patch. */
final class NettyHttp2 extends Trial {
    private final EmbeddedChannel channel = new EmbeddedChannel(Http2FrameCodecBuilder.forServer().build());
    private int stream = 1;

    NettyHttp2() {
        ByteBuf settings = Unpooled.buffer().writeMedium(0).writeByte(4).writeZero(5);
        channel.writeInbound(Http2CodecUtil.connectionPrefaceBuf(), settings);
    }

    @Override
    String answer(String advisory) {
        return outcomes(() -> passes('0'), () -> passes('7'));
    }

    /** A `POST /` that claims a length, and ends with its headers. */
    private boolean passes(char length) {
        stream += 2;
        channel.releaseInbound();
        ByteBuf frame = Unpooled.buffer().writeMedium(7).writeByte(1).writeByte(5).writeInt(stream);
        channel.writeInbound(frame.writeBytes(HexFormat.of().parseHex("8386840f0d01")).writeByte(length));
        return channel.readInbound() instanceof Http2HeadersFrame;
    }
}
