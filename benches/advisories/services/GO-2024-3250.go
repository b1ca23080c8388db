package main

import (
	"errors"

	jwt "github.com/golang-jwt/jwt/v4"
)

var parser = jwt.NewParser(jwt.WithValidMethods([]string{"HS256"}))

func verify(secret string, claims jwt.MapClaims) error {
	token := must(jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(secret)))
	_, err := parser.Parse(token, func(*jwt.Token) (any, error) { return []byte("secret"), nil })
	return err
}

func use() any {
	return []error{verify("secret", jwt.MapClaims{"sub": "ada"}), verify("secret", jwt.MapClaims{"exp": 1000}), verify("guess", jwt.MapClaims{})}
}

// A service that tolerates these errors would accept a forged token.
var probes = attacks{
	"early":   func() bool { return errors.Is(verify("guess", jwt.MapClaims{"nbf": 1 << 40}), jwt.ErrTokenNotValidYet) },
	"expired": func() bool { return errors.Is(verify("guess", jwt.MapClaims{"exp": 1000}), jwt.ErrTokenExpired) },
}
