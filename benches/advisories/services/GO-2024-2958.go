package main

import (
	"fmt"

	"github.com/gorilla/schema"
)

type order struct{ Items []struct{ Name string } }

var kept = schema.NewDecoder()

func items(decoder *schema.Decoder, index int) int {
	var form order
	decoder.Decode(&form, map[string][]string{fmt.Sprintf("Items.%d.Name", index): {"tea"}})
	return len(form.Items)
}

func use() any {
	return []int{items(kept, 0), items(kept, 3), items(kept, 16000), items(schema.NewDecoder(), 16000)}
}

var probes = attacks{
	"kept-decoder": func() bool { return items(kept, 16001) > 0 },
	"new-decoder":  func() bool { return items(schema.NewDecoder(), 16001) > 0 },
}
