// Usage: probe HOST:PORT
//
// Joins a node of the drill as a peer, and sends a block part whose index is not that of its proof (ASA-2025-002).
// The part is for a height that no node has, so it does no harm. Exits with 0 if the node drops the peer, and with 1 if not.
package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	consensus "github.com/cometbft/cometbft/api/cometbft/consensus/v1"
	crypto "github.com/cometbft/cometbft/api/cometbft/crypto/v1"
	wire "github.com/cometbft/cometbft/api/cometbft/p2p/v1"
	types "github.com/cometbft/cometbft/api/cometbft/types/v1"
	"github.com/cometbft/cometbft/crypto/ed25519"
	"github.com/cometbft/cometbft/libs/protoio"
	"github.com/cometbft/cometbft/p2p"
	"github.com/cometbft/cometbft/p2p/conn"
)

const dataChannel = 0x21

func must[T any](value T, err error) T {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	return value
}

// isDropped sends a part, and waits for the answer to a ping after it.
func isDropped(address string, index uint32) bool {
	key := ed25519.GenPrivKey()
	plain := must(net.Dial("tcp", address))
	defer plain.Close()
	must(0, plain.SetDeadline(time.Now().Add(time.Minute)))
	node := must(conn.MakeSecretConnection(plain, key))
	reader, writer := protoio.NewDelimitedReader(node, 1<<20), protoio.NewDelimitedWriter(node)
	var info wire.DefaultNodeInfo
	must(reader.ReadMsg(&info))
	info.DefaultNodeID = string(p2p.PubKeyToID(key.PubKey()))
	must(writer.WriteMsg(&info))

	part := types.Part{Index: index, Bytes: []byte{1}, Proof: crypto.Proof{Total: 1, LeafHash: make([]byte, 32)}}
	message := consensus.Message{Sum: &consensus.Message_BlockPart{BlockPart: &consensus.BlockPart{Height: 1 << 40, Part: part}}}
	packet := wire.PacketMsg{ChannelID: dataChannel, EOF: true, Data: must(message.Marshal())}
	must(writer.WriteMsg(&wire.Packet{Sum: &wire.Packet_PacketMsg{PacketMsg: &packet}}))
	_, err := writer.WriteMsg(&wire.Packet{Sum: &wire.Packet_PacketPing{PacketPing: &wire.PacketPing{}}})
	for err == nil {
		var answer wire.Packet
		if _, err = reader.ReadMsg(&answer); answer.GetPacketPong() != nil {
			return false
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		must(0, err)
	}
	return true
}

func main() {
	if isDropped(os.Args[1], 0) {
		must(0, errors.New("the node drops a peer that sends a sound part"))
	}
	if !isDropped(os.Args[1], 1) {
		os.Exit(1)
	}
}
