package main

import (
	"strings"

	jwt "github.com/golang-jwt/jwt/v4"
)

var parser = jwt.NewParser()
var token = must(jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "ada"}).SignedString([]byte("secret")))
var dots = strings.Repeat(".", 4<<20)

func key(*jwt.Token) (any, error) { return []byte("secret"), nil }

func use() any {
	return []any{must(parser.Parse(token, key)).Claims, succeeds(parser.Parse(token+".", key))}
}

var probes = attacks{
	"unverified": func() bool { return allocates(32, func() { parser.ParseUnverified(dots, jwt.MapClaims{}) }) },
	"verified":   func() bool { return allocates(32, func() { parser.Parse(token+dots, key) }) },
}
