package main

import (
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/sourcecontextpb"
)

var lenient = protojson.UnmarshalOptions{DiscardUnknown: true}

func use() any {
	wrapped, source := new(anypb.Any), new(sourcecontextpb.SourceContext)
	check(protojson.Unmarshal([]byte(`{"value": "3s", "@type": "type.googleapis.com/google.protobuf.Duration"}`), wrapped))
	check(lenient.Unmarshal([]byte(`{"other": {"list": [1, {}]}, "fileName": "shop.proto"}`), source))
	return []any{must(wrapped.UnmarshalNew()).(*durationpb.Duration).Seconds, source.FileName}
}

var probes = attacks{
	"any": func() bool { return protojson.Unmarshal([]byte(`{"field":}`), new(anypb.Any)) == nil },
	"unknown": func() bool {
		return lenient.Unmarshal([]byte(`{"a":{"b":{"c":},"d":}}`), new(sourcecontextpb.SourceContext)) == nil
	},
}
