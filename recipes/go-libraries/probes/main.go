// With `serve`, a service that uses vulnerable libraries. With another word, its client: that exits with 1 if the service is vulnerable.
package main

import (
	"context"
	"fmt"
	"net"
	"os"

	"golang.org/x/net/idna"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

const address, method = "127.0.0.1:8080", "grpc.health.v1.Health/Check"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A service has objects and a connection that are older than any patch.
type service struct {
	client *grpc.ClientConn
	node   *node
}

func start() *service {
	listener, server := must(net.Listen("tcp", "127.0.0.1:0")), grpc.NewServer()
	healthpb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)
	plain := grpc.WithTransportCredentials(insecure.NewCredentials())
	return &service{must(grpc.NewClient("passthrough:///"+listener.Addr().String(), plain, grpc.WithNoProxy())), startNode()}
}

func (s *service) call(path string) codes.Code {
	return status.Code(s.client.Invoke(context.Background(), path, new(healthpb.HealthCheckRequest), new(healthpb.HealthCheckResponse)))
}

func converts(name string) bool {
	_, err := idna.Lookup.ToASCII(name)
	return err == nil
}

//go:noinline
func (s *service) passes(word string) bool {
	switch word {
	case "grpc-path":
		return s.call(method) == codes.Unimplemented
	case "punycode":
		return !converts("xn--example-.test")
	case "short-message":
		return s.node.decrypt(1) == "rejected"
	case "bit-array":
		return !acceptsBits(200)
	case "commit-address":
		return !acceptsCommit(1)
	case "blob-proof":
		return s.node.drops(false)
	}
	return s.call("/"+method) == codes.OK && s.node.decrypt(32) == "accepted" && !s.node.drops(true) && converts("xn--bcher-kva.test") &&
		acceptsBits(4) && acceptsCommit(0)
}

func main() {
	word, passed := os.Args[1], false
	if word != "serve" {
		peer := must(net.Dial("tcp", address))
		fmt.Fprintln(peer, word)
		if boundaries[word] != nil {
			os.Exit(readReport(peer))
		}
		if must(fmt.Fscan(peer, &passed)); !passed {
			os.Exit(1)
		}
		return
	}
	startBoundaries()
	for s, listener := start(), must(net.Listen("tcp", address)); ; {
		peer := must(listener.Accept())
		fmt.Fscan(peer, &word)
		if probe := boundaries[word]; probe != nil {
			writeReport(peer, probe)
		} else {
			fmt.Fprintln(peer, s.passes(word))
		}
		peer.Close()
	}
}
