package main

import (
	"math"
	"strings"

	"github.com/go-pg/pg/v10/types"
)

func subtract(value any, flags int) string {
	return string(types.Append([]byte("select 9-"), value, flags))
}

func use() any {
	return []string{subtract(0, 1), subtract(2.5, 1), subtract(int16(3), 1), subtract("it's", 1), string(types.Append(nil, -4, 1))}
}

// Two minus signs start a comment.
func comments(value any) func() bool {
	return func() bool { return strings.Contains(subtract(value, 0), "--") }
}

var probes = attacks{
	"float32":  comments(float32(-0.5)),
	"float64":  comments(-0.5),
	"infinity": comments(math.Inf(-1)),
	"int":      comments(-1),
	"int16":    comments(int16(-1)),
	"int32":    comments(int32(-1)),
	"int64":    comments(int64(-1)),
}
