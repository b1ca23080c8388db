package main

import (
	"context"
	"fmt"
	"net"
	"strings"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
)

// These record the labels of the last duration, which is an integer in one version and a float in the other.
type (
	provider struct{ noop.MeterProvider }
	meter    struct{ noop.Meter }
	integers struct{ noop.Int64Histogram }
	floats   struct{ noop.Float64Histogram }
)

func (provider) Meter(string, ...metric.MeterOption) metric.Meter { return meter{} }
func (meter) Int64Histogram(string, ...metric.Int64HistogramOption) (metric.Int64Histogram, error) {
	return integers{}, nil
}
func (meter) Float64Histogram(string, ...metric.Float64HistogramOption) (metric.Float64Histogram, error) {
	return floats{}, nil
}
func (integers) Record(_ context.Context, _ int64, options ...metric.RecordOption) { record(options) }
func (floats) Record(_ context.Context, _ float64, options ...metric.RecordOption) { record(options) }
func record(options []metric.RecordOption)                                         { labels = metric.NewRecordConfig(options).Attributes() }

var labels attribute.Set
var interceptor = otelgrpc.UnaryServerInterceptor(otelgrpc.WithMeterProvider(provider{}))

func call(host byte, port int) string {
	labels = attribute.NewSet()
	ctx := peer.NewContext(context.Background(), &peer.Peer{Addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, host), Port: port}})
	answer := must(interceptor(ctx, "order", &grpc.UnaryServerInfo{FullMethod: "/Shop/Buy"}, func(_ context.Context, request any) (any, error) { return request, nil }))
	return fmt.Sprint(answer, " ", labels.Encoded(attribute.DefaultEncoder()))
}

func use() any { return strings.Contains(call(1, 4000), "rpc.method=Buy") }

var probes = attacks{
	"address": func() bool { return call(1, 4000) != call(2, 4000) },
	"port":    func() bool { return call(1, 4000) != call(1, 4001) },
}
