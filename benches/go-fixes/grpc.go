// Serves gRPC. Each request over HTTP gets what that server answers to a sound call and to an odd one.
package main

import (
	"fmt"
	"net"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	api "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const address = "127.0.0.1:18801"

func serve(out http.ResponseWriter, in *http.Request) {
	connection, err := grpc.Dial(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		panic(err)
	}
	defer connection.Close()
	for _, method := range []string{"/grpc.health.v1.Health/Check", "grpc.health.v1.Health/Check"} {
		err := connection.Invoke(in.Context(), method, &api.HealthCheckRequest{}, &api.HealthCheckResponse{})
		fmt.Fprintln(out, status.Code(err))
	}
	fmt.Fprintln(out, metadata.Pairs("token", "secret"))
}

func main() {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		panic(err)
	}
	server := grpc.NewServer()
	api.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)
	panic(http.ListenAndServe("127.0.0.1:18800", http.HandlerFunc(serve)))
}
