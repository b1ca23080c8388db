import io.netty.handler.codec.smtp.SmtpRequests;

final class NettySmtp extends Trial {
    @Override
    String answer(String advisory) {
        return outcomes(() -> SmtpRequests.rcpt("a@example.org"), () -> SmtpRequests.rcpt("a@example.org\r\nNOOP"));
    }
}
