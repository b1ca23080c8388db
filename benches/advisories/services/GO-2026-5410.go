package main

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"time"

	"github.com/slack-go/slack"
)

// verifies signs a request with one secret, and verifies it with another.
func verifies(signing, configured string) bool {
	now, body := fmt.Sprint(time.Now().Unix()), "command=deploy"
	mac := hmac.New(sha256.New, []byte(signing))
	fmt.Fprintf(mac, "v0:%s:%s", now, body)
	header := http.Header{"X-Slack-Request-Timestamp": {now}, "X-Slack-Signature": {fmt.Sprintf("v0=%x", mac.Sum(nil))}}
	verifier, err := slack.NewSecretsVerifier(header, configured)
	return err == nil && succeeds(verifier.Write([]byte(body))) && verifier.Ensure() == nil
}

func use() any {
	return []bool{verifies("secret", "secret"), verifies("s", "s"), verifies("guess", "secret")}
}

var probes = attacks{"empty-secret": func() bool { return verifies("", "") }}
