package main

import (
	"crypto/ecdsa"
	"crypto/hmac"
	"crypto/sha256"
	"math/big"
	"slices"
	"sync/atomic"

	"github.com/ethereum/go-ethereum/core/txpool"
	"github.com/ethereum/go-ethereum/core/types"
	"github.com/ethereum/go-ethereum/crypto"
	"github.com/ethereum/go-ethereum/crypto/ecies"
	"github.com/ethereum/go-ethereum/crypto/kzg4844"
	"github.com/ethereum/go-ethereum/eth/fetcher"
	"github.com/ethereum/go-ethereum/params"
	"github.com/holiman/uint256"
)

// The start of the Cancun fork, which introduced blobs.
var (
	chain  = params.MainnetChainConfig
	signer = types.LatestSigner(chain)
	head   = &types.Header{Number: big.NewInt(20_000_000), Difficulty: new(big.Int), Time: *chain.CancunTime, GasLimit: 1 << 30}
)

// A node has geth's key handling and its transaction fetcher, and no network.
type node struct {
	key     *ecdsa.PrivateKey
	fetcher *fetcher.TxFetcher
	dropped atomic.Bool
}

func validate(all []*types.Transaction) (results []error) {
	options := txpool.ValidationOptions{Config: chain, Accept: 0xff, MaxSize: 1 << 20, MaxBlobCount: 1, MinTip: new(big.Int)}
	for _, transaction := range all {
		results = append(results, txpool.ValidateTransaction(transaction, head, signer, &options))
	}
	return results
}

func startNode() *node {
	n := &node{key: must(crypto.GenerateKey())}
	n.fetcher = fetcher.NewTxFetcher(nil, validate, nil, func(string) { n.dropped.Store(true) })
	n.fetcher.Start()
	return n
}

// Delivers an empty blob, whose commitment and valid proof are the point at infinity.
func (n *node) drops(isValid bool) bool {
	sidecar := &types.BlobTxSidecar{Blobs: []kzg4844.Blob{{}}, Commitments: []kzg4844.Commitment{{0xc0}}, Proofs: []kzg4844.Proof{{0xc0}}}
	if !isValid {
		sidecar.Proofs[0][1] = 1
	}
	one := uint256.NewInt(1)
	content := types.BlobTx{ChainID: one, Gas: 21_000, BlobFeeCap: one, BlobHashes: sidecar.BlobHashes(), Sidecar: sidecar}
	n.fetcher.Enqueue("peer", []*types.Transaction{types.MustSignNewTx(n.key, signer, &content)}, false)
	return n.dropped.Swap(false)
}

// Decrypts a message from the node to itself, which has a right tag and a body of this size.
func (n *node) decrypt(size int) (result string) {
	defer func() { recover() }()
	key, body := ecies.ImportECDSA(n.key), make([]byte, size)
	derived := sha256.Sum256(append([]byte{0, 0, 0, 1}, must(key.GenerateShared(&key.PublicKey, 16, 16))...))
	secret := sha256.Sum256(derived[16:])
	tag := hmac.New(sha256.New, secret[:])
	tag.Write(body)
	if _, err := key.Decrypt(slices.Concat(crypto.FromECDSAPub(&n.key.PublicKey), body, tag.Sum(nil)), nil, nil); err != nil {
		return "rejected"
	}
	return "accepted"
}
