#!/usr/bin/env bash
# An agent hands over a program whose file is gone, unless its settings forbid that. A receiver that is down shows in `exposure`.
. "$(dirname "$0")/../machine.sh"

go_library v1.0.0 vulnerable
go_daemon -trimpath
go_library v1.0.1 fixed
advisory CVE-2099-0001 Go example.org/answer 0 1.0.1
start goserver
cp bin/goserver running
team
printf '[[notify]]\nkind = "webhook"\nformat = "slack"\nurl = "http://127.0.0.1:7002/hook"\n' >> /var/lib/suture-server/server.toml
stop "$(< /run/suture-server.pid)"
PORT=7443 start /usr/local/bin/suture server
exits 0 suture join "$NODE_TOKEN" --daemon goserver
rm bin/goserver

# Usage: api ROLE PATH
api() {
  curl --silent --fail-with-body --cacert /var/lib/suture-server/ca.pem "https://127.0.0.1:7443$2" \
    --header "Authorization: Bearer $(suture fleet token --role "$1")"
}
exits 0 suture propose goserver --risk 'The answer changes.'
cmp running /var/cache/suture/images/*/goserver
build=$(api author /v1/software | jq --raw-output '.services[].service | select(.name == "goserver") | .files[0].build')
api reviewer "/v1/programs/$build" | cmp running
exits 22 api commander "/v1/programs/$build"
prints 'only reviewers'
exits 22 api author /v1/programs/0123abcd
prints 'no agent offers'

is_warned() { exits 5 suture exposure && [[ $OUT == 'warning: '*' undelivered since '* ]]; }
eventually is_warned
api author /metrics | grep '^suture_server_notifications_undelivered [1-9]'
PORT=7002 start python3 -c '
import http.server as http
class Hook(http.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.send_response(204)
        self.end_headers()
http.HTTPServer(("127.0.0.1", 7002), Hook).serve_forever()'

exits 0 by rob suture approve goserver --yes --reason 'It changes one text.'
eventually answers fixed
is_delivered() { api author /metrics | grep -x 'suture_server_notifications_undelivered 0'; }
eventually is_delivered
exits 0 suture audit fleet

printf '[programs]\nsend = false\n' >> /etc/suture/agent.toml
stop "$(< /run/suture-agent.pid)"
/usr/local/bin/suture agent &>> /var/log/agent.log &
is_back() { api author /v1/fleet | jq --exit-status --arg agent "agent $1" '.nodes[0].machine | endswith($agent)'; }
eventually is_back $!
is_withheld() { exits 22 api author "/v1/programs/$build" && prints 'send = false'; }
eventually is_withheld
