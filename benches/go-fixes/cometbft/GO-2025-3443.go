package main

import "github.com/cometbft/cometbft/types"

func init() { checks = append(checks, partWithAnotherProof) }

func partWithAnotherProof() error {
	parts := types.NewPartSetFromData(make([]byte, 2*types.BlockPartSizeBytes), types.BlockPartSizeBytes)
	part := parts.GetPart(0)
	part.Index = 1
	return part.ValidateBasic()
}
