package main

import (
	"bytes"
	"time"

	"github.com/cometbft/cometbft/consensus"
	messages "github.com/cometbft/cometbft/proto/tendermint/consensus"
	"github.com/cometbft/cometbft/proto/tendermint/libs/bits"
	wire "github.com/cometbft/cometbft/proto/tendermint/types"
	"github.com/cometbft/cometbft/types"
)

var validators, signers = types.RandValidatorSet(4, 1)

// Decodes a peer's message with an array of one word that states this many bits.
func acceptsBits(count int64) bool {
	_, err := consensus.MsgFromProto(&messages.ProposalPOL{Height: 1, ProposalPol: bits.BitArray{Bits: count, Elems: []uint64{1}}})
	return err == nil
}

// Verifies a commit whose first signature names the validator with this index.
func acceptsCommit(named int) bool {
	hash := bytes.Repeat([]byte{1}, 32)
	block := types.BlockID{Hash: hash, PartSetHeader: types.PartSetHeader{Total: 1, Hash: hash}}
	votes := types.NewVoteSet("probe", 1, 0, wire.PrecommitType, validators)
	commit := must(types.MakeExtCommit(block, 1, 0, votes, signers, time.Now(), false)).ToCommit()
	commit.Signatures[0].ValidatorAddress = validators.Validators[named].Address
	return validators.VerifyCommit("probe", block, 1, commit) == nil
}
