package main

import "filippo.io/age/plugin"

var terminal = new(plugin.ClientUI)

func use() any {
	recipient := must(plugin.NewRecipient(plugin.EncodeRecipient("card-2.x_y+z", []byte("public")), terminal))
	identity := must(plugin.NewIdentity(plugin.EncodeIdentity("card", []byte("private")), terminal))
	return []string{recipient.Name(), identity.Name(), must(plugin.NewIdentityWithoutData("token", terminal)).Name()}
}

// A plugin's name becomes part of a program's path. No probe starts that program.
var probes = attacks{
	"encode-identity":  func() bool { return plugin.EncodeIdentity("x/../tool", nil) != "" },
	"encode-recipient": func() bool { return plugin.EncodeRecipient("x/../tool", nil) != "" },
	"identity":         func() bool { return succeeds(plugin.NewIdentity("AGE-PLUGIN-X/../TOOL-1CKZZYK", terminal)) },
	"name":             func() bool { return succeeds(plugin.NewIdentityWithoutData("x/../tool", terminal)) },
	"recipient":        func() bool { return succeeds(plugin.NewRecipient("age1x/../tool1d8353l", terminal)) },
}
