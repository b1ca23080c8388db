"""Receives webhooks or mail on a free port, which it prints. Each message becomes a line of `received`.

Its files are in the working directory. While the file `status` exists, it refuses with that code.
"""
import asyncio
import base64
import email
import email.policy
import hmac
import json
import logging
import ssl
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from aiosmtpd.smtp import SMTP, AuthResult


def take(message, accepted):
    try:
        status = int(Path("status").read_text())
    except (FileNotFoundError, ValueError):
        status = accepted
    with open("received" if status == accepted else "refused", "a") as file:
        file.write(json.dumps(message) + "\n")
    return status


def tls():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("cert.pem", "key.pem")
    return context


class Webhook(BaseHTTPRequestHandler):
    key = base64.b64decode(Path("secret").read_text().removeprefix("whsec_"))

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        name, sent = self.headers["webhook-id"], int(self.headers["webhook-timestamp"])
        digest = hmac.digest(self.key, f"{name}.{sent}.".encode() + body, "sha256")
        signed = "v1," + base64.b64encode(digest).decode() in self.headers["webhook-signature"].split(" ")
        fresh = abs(time.time() - sent) < 300
        self.send_response_only(take({"id": name, **json.loads(body)}, 204) if signed and fresh else 401)
        self.send_header("location", "/elsewhere")
        self.end_headers()


class Mailbox:
    async def handle_DATA(self, server, session, envelope):
        mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
        message = {**mail, "body": mail.get_content(), "recipients": envelope.rcpt_tos, "login": session.authenticated,
                   "greeting": session.host_name}
        return f"{take(message, 250)} noted"


def authenticate(server, session, envelope, mechanism, given):
    return AuthResult(success=tuple(given) == (b"suture", b"correct horse"), handled=False)


async def serve_mail(security):
    def session():
        starttls = tls() if security == "starttls" else None
        return SMTP(Mailbox(), hostname="test", tls_context=starttls, authenticator=authenticate,
                    auth_require_tls=security != "tls")

    loop = asyncio.get_running_loop()
    server = await loop.create_server(session, "127.0.0.1", 0, ssl=tls() if security == "tls" else None)
    print(server.sockets[0].getsockname()[1], flush=True)
    await server.serve_forever()


def serve_webhooks(scheme):
    server = HTTPServer(("127.0.0.1", 0), Webhook)
    if scheme == "https":
        server.socket = tls().wrap_socket(server.socket, server_side=True)
    print(server.server_port, flush=True)
    server.serve_forever()


logging.disable()
if sys.argv[1].startswith("http"):
    serve_webhooks(sys.argv[1])
else:
    asyncio.run(serve_mail(sys.argv[1]))
