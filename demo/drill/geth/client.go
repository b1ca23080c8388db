// The other side of a private network of geth.
//
//	client genesis            prints the first block
//	client drive HOST:PORT…   stands in for the consensus clients: the nodes take turns to build a block, and all import it
//	client put HOST:PORT KEY  sends a transaction with the key, and prints its hash
//
// PORT is that of a node's HTTP interface. Its engine listens ten ports higher. The keys here guard nothing.
package main

import (
	"context"
	"crypto/ecdsa"
	"encoding/json"
	"fmt"
	"log"
	"math/big"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/ethereum/go-ethereum/beacon/engine"
	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/core"
	"github.com/ethereum/go-ethereum/core/types"
	"github.com/ethereum/go-ethereum/crypto"
	"github.com/ethereum/go-ethereum/ethclient"
	"github.com/ethereum/go-ethereum/node"
	"github.com/ethereum/go-ethereum/params"
	"github.com/ethereum/go-ethereum/rpc"
)

const paymentsPerBlock = 10

var (
	ctx         = context.Background()
	load, notes = account("load"), account("notes")
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func account(name string) *ecdsa.PrivateKey {
	return must(crypto.ToECDSA(crypto.Keccak256([]byte(name))))
}

func address(key *ecdsa.PrivateKey) common.Address { return crypto.PubkeyToAddress(key.PublicKey) }

func send(client *ethclient.Client, key *ecdsa.PrivateKey, nonce uint64, data string) common.Hash {
	to, fee := address(key), big.NewInt(10*params.GWei)
	payment := &types.DynamicFeeTx{Nonce: nonce, To: &to, Gas: 30000, GasFeeCap: fee, GasTipCap: fee, Data: []byte(data)}
	signed := types.MustSignNewTx(key, types.LatestSigner(params.AllDevChainProtocolChanges), payment)
	return must(signed.Hash(), client.SendTransaction(ctx, signed))
}

func choose(node *rpc.Client, head common.Hash, next *engine.PayloadAttributes) *engine.PayloadID {
	var answer engine.ForkChoiceResponse
	must(0, node.Call(&answer, "engine_forkchoiceUpdatedV3", engine.ForkchoiceStateV1{HeadBlockHash: head}, next))
	if answer.PayloadStatus.Status != engine.VALID {
		log.Fatalf("a node calls %s %s", head, answer.PayloadStatus.Status)
	}
	return answer.PayloadID
}

func drive(addresses []string) {
	var engines []*rpc.Client
	for _, own := range addresses {
		host, port, err := net.SplitHostPort(own)
		url := fmt.Sprintf("http://%s:%d", must(host, err), must(strconv.Atoi(port))+10)
		engines = append(engines, must(rpc.DialOptions(ctx, url, rpc.WithHTTPAuth(node.NewJWTAuth([32]byte{})))))
	}
	first := must(ethclient.NewClient(engines[0]).HeaderByNumber(ctx, nil))
	head, stamp := first.Hash(), first.Time
	for turn := 0; ; turn++ {
		// The payments reach the builder through the network.
		builder, entrance := engines[turn%len(engines)], ethclient.NewClient(engines[(turn+1)%len(engines)])
		for n := 0; turn > 0 && n < paymentsPerBlock; n++ {
			send(entrance, load, uint64((turn-1)*paymentsPerBlock+n), "")
		}
		time.Sleep(200 * time.Millisecond)
		stamp++
		id := choose(builder, head, &engine.PayloadAttributes{Timestamp: stamp, Withdrawals: []*types.Withdrawal{}, BeaconRoot: &common.Hash{}})
		time.Sleep(200 * time.Millisecond)
		var built engine.ExecutionPayloadEnvelope
		must(0, builder.Call(&built, "engine_getPayloadV3", id))
		head = built.ExecutionPayload.BlockHash
		for _, node := range engines {
			must(0, node.Call(nil, "engine_newPayloadV3", built.ExecutionPayload, []common.Hash{}, common.Hash{}))
			choose(node, head, nil)
		}
	}
}

func main() {
	switch os.Args[1] {
	case "genesis":
		faucet := address(load)
		genesis := core.DeveloperGenesisBlock(30_000_000, &faucet)
		genesis.Config.PragueTime = nil
		genesis.Alloc[address(notes)] = types.Account{Balance: big.NewInt(params.Ether)}
		fmt.Printf("%s\n", must(json.Marshal(genesis)))
	case "drive":
		drive(os.Args[2:])
	case "put":
		client := must(ethclient.Dial("http://" + os.Args[2]))
		fmt.Println(send(client, notes, must(client.PendingNonceAt(ctx, address(notes))), os.Args[3]))
	}
}
