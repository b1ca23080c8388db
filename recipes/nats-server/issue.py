"""Writes operator.conf, for a server that takes its users from JWTs, and tokens.json with JWTs for the probes."""

import base64
import binascii
import json
import subprocess
from pathlib import Path

OPERATOR, ACCOUNT, USER = 14 << 3, 0, 20 << 3  # The first byte of a public key


def openssl(*arguments: str) -> bytes:
    return subprocess.run(["openssl", *arguments], check=True, stdout=subprocess.PIPE).stdout


def new_key(kind: int) -> str:
    """Returns a public key, and leaves the private one in a file that is named after it."""
    openssl("genpkey", "-algorithm", "ed25519", "-out", "new.key")
    raw = bytes([kind]) + openssl("pkey", "-in", "new.key", "-pubout", "-outform", "DER")[-32:]
    public = base64.b32encode(raw + binascii.crc_hqx(raw, 0).to_bytes(2, "little")).decode()
    Path("new.key").rename(f"{public}.key")
    return public


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def sign(issuer: str, subject: str, nats: dict[str, object], **more: object) -> str:
    claims = {"iss": issuer, "sub": subject, "iat": 1, "nats": {"version": 2, **nats}, **more}
    text = ".".join(encode(json.dumps(part).encode()) for part in ({"typ": "JWT", "alg": "ed25519-nkey"}, claims))
    Path("claims").write_text(text)
    return text + "." + encode(openssl("pkeyutl", "-sign", "-rawin", "-inkey", f"{issuer}.key", "-in", "claims"))


def user(issuer: str, is_bearer: bool = True, **more: object) -> str:
    nats = {"type": "user", "bearer_token": is_bearer, "subs": -1, "data": -1, "payload": -1}
    return sign(issuer, new_key(USER), nats, **more)


operator, system, account = new_key(OPERATOR), new_key(ACCOUNT), new_key(ACCOUNT)
limits = dict.fromkeys(["subs", "conn", "data", "payload", "imports", "exports"], -1)
storage = dict.fromkeys(["mem_storage", "disk_storage", "streams", "consumer"], -1)
tokens = {
    "bearer": user(account),
    "sentinel": user(account),
    "unsigned": user(account, is_bearer=False),
    "expired": user(account, exp=2),
    "foreign": user(new_key(ACCOUNT)),
}
Path("tokens.json").write_text(json.dumps(tokens))
Path("operator.conf").write_text(f"""server_name: operator
listen: "127.0.0.1:4225"
http: "127.0.0.1:8225"
jetstream {{ store_dir: operator-data, max_file_store: 64MB }}
mqtt {{ listen: "127.0.0.1:1885" }}
operator: "{sign(operator, operator, {"type": "operator"})}"
system_account: "{system}"
default_sentinel: "{tokens["sentinel"]}"
resolver: MEMORY
resolver_preload {{
  {system}: "{sign(operator, system, {"type": "account", "limits": limits})}"
  {account}: "{sign(operator, account, {"type": "account", "limits": limits | storage})}"
}}
""")
