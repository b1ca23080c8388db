package main

import (
	"github.com/cometbft/cometbft/consensus"
	"github.com/cometbft/cometbft/libs/bits"
)

func init() { checks = append(checks, shortBitArray) }

func shortBitArray() error {
	message := consensus.ProposalPOLMessage{Height: 1, ProposalPOL: &bits.BitArray{Bits: 200, Elems: []uint64{1}}}
	return message.ValidateBasic()
}
