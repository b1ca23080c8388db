import io.netty.buffer.ByteBuf;
import io.netty.buffer.Unpooled;
import io.netty.channel.ChannelHandlerContext;
import io.netty.channel.embedded.EmbeddedChannel;
import io.netty.handler.ssl.AbstractSniHandler;
import io.netty.util.concurrent.Future;
import java.lang.reflect.Method;
import java.nio.ByteBuffer;
import java.util.HexFormat;
import java.util.Iterator;

/** The limit of CVE-2023-34462 is off unless the program sets it, so both releases answer alike. That tests the stated value. */
final class NettyTls extends Trial {
    private final Iterator<Names> handlers = stock(Names::new);

    static final class Names extends AbstractSniHandler<String> {
        private String state = "waiting";

        @Override
        protected Future<String> lookup(ChannelHandlerContext context, String host) {
            return context.executor().newSucceededFuture(host);
        }

        @Override
        protected void onLookupComplete(ChannelHandlerContext context, String host, Future<String> result) {
            state = "chosen";
        }
    }

    NettyTls() throws Exception {}

    @Override
    String answer(String advisory) {
        if (advisory.equals("CVE-2023-34462")) {
            return outcomes(() -> greet(60), () -> greet(0xffffff));
        }
        return outcomes(() -> length("1603030010"), () -> length("8000000300"), () -> length("1603"));
    }

    /** A record with 60 bytes of a ClientHello that claims a length. */
    private String greet(int claimed) {
        Names handler = handlers.next();
        ByteBuf record = Unpooled.buffer().writeMedium(0x160303).writeShort(64).writeByte(1).writeMedium(claimed).writeZero(60);
        new EmbeddedChannel(handler).writeInbound(record);
        return handler.state;
    }

    /** What the engine for OpenSSL takes as the length of a record. The engine itself needs a native library. */
    private static Object length(String header) throws Exception {
        Method method = Class.forName("io.netty.handler.ssl.SslUtils").getDeclaredMethod("getEncryptedPacketLength", ByteBuffer[].class, int.class);
        method.setAccessible(true);
        return method.invoke(null, new ByteBuffer[] {ByteBuffer.wrap(HexFormat.of().parseHex(header))}, 0);
    }
}
