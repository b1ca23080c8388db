package main

import (
	"github.com/cometbft/cometbft/crypto/ed25519"
	"github.com/cometbft/cometbft/types"
)

func init() { checks = append(checks, foreignProposer) }

func foreignProposer() error {
	member := types.NewValidator(ed25519.GenPrivKey().PubKey(), 1)
	stranger := types.NewValidator(ed25519.GenPrivKey().PubKey(), 1)
	set := types.ValidatorSet{Validators: []*types.Validator{member}, Proposer: stranger}
	return set.ValidateBasic()
}
