package main

import (
	"github.com/nats-io/jwt"
	"github.com/nats-io/nkeys"
)

var exporter, importer, stranger = must(nkeys.CreateAccount()), must(nkeys.CreateAccount()), must(nkeys.CreateAccount())

func token(issuer, holder nkeys.KeyPair, subject jwt.Subject) string {
	activation := jwt.NewActivationClaims(must(holder.PublicKey()))
	activation.ImportSubject, activation.ImportType = subject, jwt.Stream
	return must(activation.Encode(issuer))
}

func imports(token string) bool {
	account, results := jwt.NewAccountClaims(must(importer.PublicKey())), jwt.CreateValidationResults()
	account.Imports.Add(&jwt.Import{Account: must(exporter.PublicKey()), Subject: "orders", Type: jwt.Stream, Token: token})
	account.Validate(results)
	return !results.IsBlocking(true)
}

func use() any { return []bool{imports(token(exporter, importer, "orders")), imports("")} }

var probes = attacks{
	"invalid-token": func() bool { return imports("nonsense") },
	"other-holder":  func() bool { return imports(token(exporter, stranger, "orders")) },
	"other-issuer":  func() bool { return imports(token(stranger, importer, "orders")) },
	"other-subject": func() bool { return imports(token(exporter, importer, "news")) },
}
