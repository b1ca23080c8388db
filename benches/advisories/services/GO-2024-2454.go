package main

import (
	"fmt"
	"strings"

	"github.com/lestrrat-go/jwx/jwa"
	"github.com/lestrrat-go/jwx/jws"
)

var secret = []byte("a secret of thirty-two bytes....")

func algorithm(message string) any {
	parsed, err := jws.ParseString(message)
	if err != nil {
		return err
	}
	return parsed.Signatures()[0].ProtectedHeaders().Algorithm()
}

func use() any {
	signed := must(jws.Sign([]byte("order"), jwa.HS256, secret))
	parts := strings.Split(string(signed), ".")
	return []any{must(jws.Verify(signed, jwa.HS256, secret)), algorithm(fmt.Sprintf(`{"protected":%q,"payload":%q,"signature":%q}`, parts[0], parts[1], parts[2]))}
}

// The running version leaves the missing header nil, and the panic comes when the service reads it.
var probes = attacks{
	"flattened": func() bool { return algorithm(`{"payload":"YQ","signature":"Yg"}`) == jwa.HS256 },
	"general":   func() bool { return algorithm(`{"payload":"YQ","signatures":[{"signature":"Yg"}]}`) == jwa.HS256 },
}
