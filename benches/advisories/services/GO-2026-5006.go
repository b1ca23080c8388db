package main

import (
	"crypto/ed25519"
	"net"

	"golang.org/x/crypto/ssh/agent"
)

// A recorder is a remote agent that notes which restrictions arrive.
type recorder struct {
	agent.Agent
	last agent.AddedKey
}

func (r *recorder) Add(key agent.AddedKey) error { r.last = key; return nil }

var private = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
var restricted = agent.AddedKey{PrivateKey: private, ConstraintExtensions: []agent.ConstraintExtension{{ExtensionName: "only@example.org", ExtensionDetails: []byte("one host")}}}
var keyring, remote = agent.NewKeyring(), &recorder{Agent: agent.NewKeyring()}
var near, far = net.Pipe()
var client = agent.NewClient(near)

func init() { go agent.ServeAgent(remote, far) }

func use() any {
	check(keyring.Add(agent.AddedKey{PrivateKey: private, Comment: "local"}))
	check(client.Add(agent.AddedKey{PrivateKey: private, Comment: "remote", LifetimeSecs: 60}))
	return []any{must(keyring.List()), remote.last.Comment, remote.last.LifetimeSecs}
}

var probes = attacks{
	"client":  func() bool { return client.Add(restricted) == nil && len(remote.last.ConstraintExtensions) == 0 },
	"keyring": func() bool { return keyring.Add(restricted) == nil },
}
