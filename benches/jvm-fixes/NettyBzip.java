import io.netty.buffer.ByteBuf;
import io.netty.buffer.Unpooled;
import io.netty.channel.ChannelHandlerContext;
import io.netty.channel.SimpleChannelInboundHandler;
import io.netty.channel.embedded.EmbeddedChannel;
import io.netty.handler.codec.compression.Bzip2Decoder;
import io.netty.handler.codec.compression.Bzip2Encoder;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;

/** The old decoder unpacks all blocks before it passes the first one on. */
final class NettyBzip extends Trial {
    private final Iterator<EmbeddedChannel> decoders = stock(() -> new EmbeddedChannel(new Bzip2Decoder()));

    NettyBzip() throws Exception {}

    @Override
    String answer(String advisory) {
        return outcomes(() -> unpack(100), () -> unpack(12_000_000));
    }

    private List<String> unpack(int zeros) {
        EmbeddedChannel encoder = new EmbeddedChannel(new Bzip2Encoder(1));
        encoder.writeOutbound(Unpooled.wrappedBuffer(new byte[zeros]));
        encoder.finish();
        ByteBuf packed = Unpooled.copiedBuffer(encoder.outboundMessages().toArray(new ByteBuf[0]));
        List<String> blocks = new ArrayList<>();
        EmbeddedChannel decoder = decoders.next();
        decoder.pipeline().addLast(new SimpleChannelInboundHandler<ByteBuf>() {
            @Override
            protected void channelRead0(ChannelHandlerContext context, ByteBuf block) {
                blocks.add(block.readableBytes() + " bytes with " + packed.readableBytes() + " unread");
            }
        });
        decoder.writeInbound(packed);
        return blocks;
    }
}
