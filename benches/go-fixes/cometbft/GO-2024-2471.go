package main

import (
	wire "github.com/cometbft/cometbft/proto/tendermint/types"
	"github.com/cometbft/cometbft/types"
)

func init() { checks = append(checks, enableVoteExtensions) }

// The old code rejects this valid update, and the node then halts.
func enableVoteExtensions() error {
	update := wire.ConsensusParams{Abci: &wire.ABCIParams{VoteExtensionsEnableHeight: 20}}
	return types.DefaultConsensusParams().ValidateUpdate(&update, 10)
}
