import io.netty.buffer.ByteBuf;
import io.netty.buffer.Unpooled;
import io.netty.channel.embedded.EmbeddedChannel;
import io.netty.handler.codec.haproxy.HAProxyMessage;
import io.netty.handler.codec.haproxy.HAProxyMessageDecoder;
import java.nio.charset.StandardCharsets;

final class NettyProxy extends Trial {
    @Override
    String answer(String advisory) {
        return outcomes(() -> nested(2), () -> nested(200));
    }

    /** A header of version 2, with records about TLS inside each other. */
    private static int nested(int depth) {
        ByteBuf header = Unpooled.buffer().writeBytes("\r\n\r\n\0\r\nQUIT\n".getBytes(StandardCharsets.US_ASCII));
        header.writeShort(0x2111).writeShort(12 + 8 * depth).writeZero(12);
        for (int left = depth; left > 0; left--) {
            header.writeByte(0x20).writeShort(8 * left - 3).writeZero(5);
        }
        EmbeddedChannel connection = new EmbeddedChannel(new HAProxyMessageDecoder());
        connection.writeInbound(header);
        return connection.<HAProxyMessage>readInbound().tlvs().size();
    }
}
