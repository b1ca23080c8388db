// Runs a CometBFT node. Each request over HTTP gets the node's verdict on an invalid message, as a peer could send it.
package main

import (
	"fmt"
	"net/http"

	"github.com/cometbft/cometbft/cmd/cometbft/commands"
	"github.com/cometbft/cometbft/libs/cli"
	"github.com/cometbft/cometbft/node"
)

// The file that is named after an advisory adds its check.
var checks []func() error

func serve(out http.ResponseWriter, _ *http.Request) {
	for _, check := range checks {
		fmt.Fprintln(out, check())
	}
}

func main() {
	go func() { panic(http.ListenAndServe("127.0.0.1:18802", http.HandlerFunc(serve))) }()
	commands.RootCmd.AddCommand(commands.InitFilesCmd, commands.NewRunNodeCmd(node.DefaultNewNode))
	if err := cli.PrepareBaseCmd(commands.RootCmd, "CMT", "data").Execute(); err != nil {
		panic(err)
	}
}
