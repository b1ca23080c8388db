package main

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/metadata"
)

var pairs = metadata.Pairs("authorization", "secret-token")
var kept = metadata.NewIncomingContext(context.Background(), pairs)

func use() any {
	received, found := metadata.FromIncomingContext(kept)
	return []any{found, metadata.Join(received, metadata.Pairs("trace", "7")).Len(), received.Get("authorization")}
}

func leaks(ctx context.Context) bool { return strings.Contains(fmt.Sprint(ctx), "secret-token") }

var probes = attacks{
	"kept-context": func() bool { return leaks(kept) },
	"new-context":  func() bool { return leaks(metadata.NewIncomingContext(context.Background(), pairs.Copy())) },
}
