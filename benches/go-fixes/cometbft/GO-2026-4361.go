package main

import (
	"github.com/cometbft/cometbft/crypto/ed25519"
	"github.com/cometbft/cometbft/types"
)

func init() { checks = append(checks, signatureWithAnotherAddress) }

func signatureWithAnotherAddress() error {
	key := ed25519.GenPrivKeyFromSecret([]byte("validator"))
	set := types.NewValidatorSet([]*types.Validator{types.NewValidator(key.PubKey(), 1)})
	block := types.BlockID{Hash: make([]byte, 32), PartSetHeader: types.PartSetHeader{Total: 1, Hash: make([]byte, 32)}}
	vote := types.CommitSig{BlockIDFlag: types.BlockIDFlagCommit, ValidatorAddress: make([]byte, 20)}
	commit := types.Commit{Height: 1, BlockID: block, Signatures: []types.CommitSig{vote}}
	signature, err := key.Sign(commit.VoteSignBytes("chain", 0))
	if err != nil {
		return err
	}
	commit.Signatures[0].Signature = signature
	return set.VerifyCommit("chain", block, 1, &commit)
}
