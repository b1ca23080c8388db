package main

import (
	"crypto/ed25519"
	"net"
	"time"

	"golang.org/x/crypto/ssh"
)

var hostKey = must(ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, 32))))
var kept = connect()

// connect returns a client of a new server, which echoes each request, and answers `flood` five times.
func connect() ssh.Conn {
	listener, settings := must(net.Listen("tcp", "127.0.0.1:0")), &ssh.ServerConfig{NoClientAuth: true}
	settings.AddHostKey(hostKey)
	go func() {
		_, _, requests, err := ssh.NewServerConn(must(listener.Accept()), settings)
		check(err)
		for request := range requests {
			request.WantReply = true
			for range map[string]int{"echo": 1, "flood": 5}[request.Type] {
				request.Reply(true, request.Payload)
			}
		}
	}()
	return must(ssh.Dial("tcp", listener.Addr().String(), &ssh.ClientConfig{HostKeyCallback: ssh.FixedHostKey(hostKey.PublicKey())}))
}

func echo(client ssh.Conn) string {
	_, answer, _ := client.SendRequest("echo", true, []byte("hello"))
	return string(answer)
}

func use() any { return echo(kept) }

func confuses(client ssh.Conn) bool {
	client.SendRequest("flood", false, []byte("unsolicited"))
	time.Sleep(time.Second)
	return echo(client) != "hello"
}

var probes = attacks{
	"kept-connection": func() bool { return confuses(kept) },
	"new-connection":  func() bool { return confuses(connect()) },
}
