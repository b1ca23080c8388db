#!/usr/bin/env bash
# An advisory links to hosts of its own choice. They get no general login, and no redirect leads to plain HTTP.
. "$(dirname "$0")/../machine.sh"

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout key.pem -out host.pem \
  -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE 2> /dev/null
export GIT_SSL_CAINFO=$WORK/host.pem SSL_CERT_FILE=$WORK/host.pem
cat > hosts.py << 'END'
import http.server, ssl, threading

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        name = self.path.split("/")[1]
        with open("requests", "a") as log:
            print(self.server.server_port, name, *self.headers.get_all("Authorization", []), file=log)
        target = {"plain": "http://127.0.0.1:8080/other", "renamed": "https://127.0.0.1:8443/new"}.get(name)
        self.send_response(302 if target else 401)
        self.send_header("Location", (target or "") + self.path[len(name) + 1:])
        self.send_header("WWW-Authenticate", 'Basic realm="test"')
        self.send_header("Content-Length", "0")
        self.end_headers()

plain, secure = (http.server.HTTPServer(("127.0.0.1", port), Handler) for port in (8080, 8443))
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("host.pem", "key.pem")
secure.socket = context.wrap_socket(secure.socket, server_side=True)
threading.Thread(target=plain.serve_forever).start()
secure.serve_forever()
END
PORT=8443 start /usr/bin/python3 hosts.py

printf '%s\n' '#!/bin/sh' 'echo general' > bin/askpass
chmod +x bin/askpass
export GIT_ASKPASS=$WORK/bin/askpass GIT_ALLOW_PROTOCOL=http:https
git config --system credential.https://127.0.0.1:8443/own.helper '!f() { echo "username=own"; echo password=own; }; f'
git config --global credential.helper '!f() { echo username=general; echo password=general; }; f'
git config --global http.extraHeader 'Authorization: general'

go_library v1.0.0 vulnerable
go_daemon -trimpath
go_library v1.0.1 fixed
number=0
for name in plain renamed own; do
  number=$((number + 1))
  EDIT=".references = [{type: \"FIX\", url: \"https://127.0.0.1:8443/$name/commit/$(printf '%040d' $number)\"}]" \
    advisory CVE-2099-000$number Go example.org/answer 0 1.0.1
done
start goserver

exits '[013]' suture fix goserver --advisories https://127.0.0.1:8443/plain --yes --probation 1s
answers fixed
diff <(sort --unique requests) - << END
8443 new
8443 own
8443 own Basic $(printf own:own | base64)
8443 plain
8443 renamed
END
