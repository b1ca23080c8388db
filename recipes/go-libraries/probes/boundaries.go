// Second probes, with boundary values. Their cases are model-labelled and were written from upstream's fix alone.

package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math"
	"math/big"
	"net"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cometbft/cometbft/config"
	"github.com/cometbft/cometbft/consensus"
	"github.com/cometbft/cometbft/libs/bits"
	lifecycle "github.com/cometbft/cometbft/libs/service"
	"github.com/cometbft/cometbft/p2p"
	consensuspb "github.com/cometbft/cometbft/proto/tendermint/consensus"
	bitspb "github.com/cometbft/cometbft/proto/tendermint/libs/bits"
	typespb "github.com/cometbft/cometbft/proto/tendermint/types"
	"github.com/cometbft/cometbft/state"
	comet "github.com/cometbft/cometbft/types"
	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/core/txpool"
	"github.com/ethereum/go-ethereum/core/types"
	"github.com/ethereum/go-ethereum/crypto"
	"github.com/ethereum/go-ethereum/crypto/kzg4844"
	"github.com/ethereum/go-ethereum/eth/fetcher"
	"github.com/ethereum/go-ethereum/params"
	"github.com/holiman/uint256"
	"golang.org/x/net/idna"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

var boundaries = map[string]func(*report){
	"blob-boundaries": blobBoundaries,
	"path-boundaries": pathBoundaries,
	"idna-boundaries": idnaBoundaries,
	"bits-boundaries": bitsBoundaries,
}

// A fetcher whose loop began before any patch.
var oldFetcher *watchedFetcher

func startBoundaries() { oldFetcher = newWatchedFetcher() }

// report counts cases, and lists those that differ from the fixed release.
type report struct {
	cases       int
	differences []string
}

func (r *report) expect(name string, got, want any) {
	if r.cases++; got != want {
		r.differences = append(r.differences, fmt.Sprintf("%s: got %+v, want %+v\n", name, got, want))
	}
}

// writeReport sends an exit code and its reasons. A panic means that the probe could not run.
func writeReport(peer io.Writer, probe func(*report)) {
	defer func() {
		if cause := recover(); cause != nil {
			fmt.Fprintf(peer, "2\n%v\n", cause)
		}
	}()
	r, code := &report{}, 0
	if probe(r); len(r.differences) > 0 {
		code = 1
	}
	fmt.Fprintf(peer, "%d\n%s%d of %d cases differ\n", code, strings.Join(r.differences, ""), len(r.differences), r.cases)
}

func readReport(peer io.Reader) (code int) {
	must(fmt.Fscanln(peer, &code))
	must(io.Copy(os.Stdout, peer))
	return code
}

// CVE-2026-22868, as go-ethereum v1.16.8 behaves.

const batchSize = 128

var serial atomic.Uint64

// watchedFetcher has a pool that validates blob transactions, and accepts others unless they are free.
type watchedFetcher struct {
	*fetcher.TxFetcher
	pooled   int
	drops    atomic.Int32
	requests chan []common.Hash
}

func newWatchedFetcher() *watchedFetcher {
	f := &watchedFetcher{requests: make(chan []common.Hash, 16)}
	add := func(all []*types.Transaction) (results []error) {
		f.pooled += len(all)
		for _, tx := range all {
			results = append(results, poolVerdict(tx))
		}
		return results
	}
	fetch := func(_ string, hashes []common.Hash) error { f.requests <- hashes; return nil }
	drop := func(peer string) {
		if peer == "sender" {
			f.drops.Add(1)
		}
	}
	f.TxFetcher = fetcher.NewTxFetcher(func(common.Hash) bool { return false }, add, fetch, drop)
	f.Start()
	return f
}

func poolVerdict(tx *types.Transaction) error {
	if tx.Type() != types.BlobTxType {
		if tx.GasPrice().Sign() == 0 {
			return txpool.ErrUnderpriced
		}
		return nil
	}
	config := *params.MergedTestChainConfig
	if sidecar := tx.BlobTxSidecar(); sidecar == nil || sidecar.Version == 0 {
		config.OsakaTime = nil
	}
	head := &types.Header{Number: common.Big1, Difficulty: common.Big0, GasLimit: 1 << 24}
	options := &txpool.ValidationOptions{Config: &config, Accept: 1 << types.BlobTxType, MaxSize: 1 << 21, MaxBlobCount: 6, MinTip: common.Big0}
	return txpool.ValidateTransaction(tx, head, types.LatestSigner(&config), options)
}

func plainTx(price int64) *types.Transaction {
	return types.NewTx(&types.LegacyTx{Nonce: serial.Add(1), GasPrice: big.NewInt(price)})
}

// blobTx starts with empty blobs. Their commitments and proofs are all the point at infinity.
func blobTx(version byte, blobs int, change func(*types.BlobTxSidecar)) *types.Transaction {
	sidecar := &types.BlobTxSidecar{
		Version: version, Blobs: make([]kzg4844.Blob, blobs), Commitments: slices.Repeat([]kzg4844.Commitment{{0xc0}}, blobs),
		Proofs: slices.Repeat([]kzg4844.Proof{{0xc0}}, blobs*[]int{1, kzg4844.CellProofsPerBlob}[version]),
	}
	hashes := slices.Repeat([]common.Hash{kzg4844.CalcBlobHashV1(sha256.New(), &kzg4844.Commitment{0xc0})}, blobs)
	change(sidecar)
	one, config := uint256.NewInt(1), params.MergedTestChainConfig
	return types.MustSignNewTx(must(crypto.GenerateKey()), types.LatestSigner(config), &types.BlobTx{
		ChainID: uint256.MustFromBig(config.ChainID), Gas: 21000, GasTipCap: one, GasFeeCap: one, BlobFeeCap: one, BlobHashes: hashes, Sidecar: sidecar,
	})
}

type delivery struct{ Drops, Pooled int }

// In place of the number of drops, if Enqueue returns an error but keeps the peer.
const failed = -1

func (f *watchedFetcher) deliver(isReply bool, all ...*types.Transaction) delivery {
	f.pooled = 0
	err := f.Enqueue("sender", all, isReply)
	must(0, f.Drop("sender")) // The loop takes this only after it has finished with the delivery.
	// Upstream returns no error. The recipe returns one when it drops the peer, and its summary says so.
	if err != nil && f.drops.Load() == 0 {
		return delivery{failed, f.pooled}
	}
	return delivery{int(f.drops.Swap(0)), f.pooled}
}

// announce returns the hashes that the fetcher then asks for.
func (f *watchedFetcher) announce(peer string, all ...*types.Transaction) []common.Hash {
	kinds, sizes, hashes := []byte{}, []uint32{}, []common.Hash{}
	for _, tx := range all {
		kinds, sizes, hashes = append(kinds, tx.Type()), append(sizes, uint32(tx.Size())), append(hashes, tx.Hash())
	}
	must(0, f.Notify(peer, kinds, sizes, hashes))
	select {
	case hashes = <-f.requests:
		return hashes
	case <-time.After(10 * time.Second):
		panic("the fetcher asks for nothing")
	}
}

func blobBoundaries(r *report) {
	malformed := func(s *types.BlobTxSidecar) { s.Proofs[len(s.Proofs)-1] = kzg4844.Proof{} }
	for version := range byte(2) {
		for _, c := range []struct {
			name         string
			blobs, drops int
			change       func(*types.BlobTxSidecar)
		}{
			{"valid", 1, 0, func(*types.BlobTxSidecar) {}},
			{"valid", 6, 0, func(*types.BlobTxSidecar) {}},
			{"empty", 0, 0, func(*types.BlobTxSidecar) {}},
			{"a malformed last proof", 1, 1, malformed},
			{"a malformed last proof", 6, 1, malformed},
			{"a malformed last proof", 7, 0, malformed},
			{"a false proof", 1, 1, func(s *types.BlobTxSidecar) { s.Blobs[0][31] = 1 }},
			{"a value outside of the field", 1, 1, func(s *types.BlobTxSidecar) { s.Blobs[0][0] = 0xff }},
			{"one proof too few", 1, 0, func(s *types.BlobTxSidecar) { s.Proofs = s.Proofs[1:] }},
			{"one proof too many", 1, 0, func(s *types.BlobTxSidecar) { s.Proofs = append(s.Proofs, s.Proofs[0]) }},
			{"one blob too few", 2, 0, func(s *types.BlobTxSidecar) { s.Blobs = s.Blobs[1:] }},
			{"another commitment", 1, 0, func(s *types.BlobTxSidecar) { s.Commitments[0][1] = 1 }},
		} {
			name, tx := fmt.Sprintf("version %d, %d blobs, %s", version, c.blobs, c.name), blobTx(version, c.blobs, c.change)
			r.expect(name, oldFetcher.deliver(false, tx), delivery{c.drops, 1})
			if c.name == "valid" {
				r.expect(name+", the pool's verdict", poolVerdict(tx), nil)
			}
		}
	}
	fresh := newWatchedFetcher()
	defer fresh.Stop()
	for age, f := range map[string]*watchedFetcher{"old fetcher, ": oldFetcher, "new fetcher, ": fresh} {
		bad := blobTx(0, 1, malformed)
		among := func(index int) (all []*types.Transaction) {
			for range 2 * batchSize {
				all = append(all, plainTx(1))
			}
			return slices.Insert(all, index, bad)
		}
		r.expect(age+"no transactions", f.deliver(false), delivery{})
		r.expect(age+"two bad proofs", f.deliver(false, bad, bad), delivery{1, 2})
		for index, pooled := range map[int]int{0: 128, 126: 128, 127: 128, 128: 256, 255: 256, 256: 257} {
			r.expect(fmt.Sprint(age, "a bad proof at ", index), f.deliver(false, among(index)...), delivery{1, pooled})
		}
		// Upstream keeps this peer. The recipe drops it, and says so in `stricter`.
		unasked := f.deliver(true, among(0)...)
		r.expect(age+"a reply that nobody asked for", unasked == delivery{0, batchSize} || unasked == delivery{1, batchSize}, true)
		f.announce("sender", bad)
		r.expect(age+"a reply", f.deliver(true, among(0)...), delivery{1, batchSize})

		before, after := plainTx(0), plainTx(0)
		f.deliver(false, before, bad, after)
		asked := f.announce("other", before, after, plainTx(1))
		must(0, f.Drop("other"))
		r.expect(age+"a free transaction before a bad proof is fetched again", slices.Contains(asked, before.Hash()), false)
		r.expect(age+"a free transaction after a bad proof is fetched again", slices.Contains(asked, after.Hash()), true)
	}
}

// CVE-2026-33186, as gRPC v1.79.3 behaves.

func pathBoundaries(r *report) {
	type outcome struct {
		Code          codes.Code
		IsIntercepted bool
	}
	const service, unknown = "grpc.health.v1.Health", codes.NotFound
	paths := map[string]codes.Code{"/" + service + "/Check": codes.OK, "/" + service + "/Watch": codes.Aborted}
	for _, path := range []string{"//", "/a/", "//a", "/a/b", "//" + service + "/Check", "/" + service + "/check", "/" + service + "/Check/"} {
		paths[path] = unknown
	}
	for _, path := range []string{"", "/", "/a", "a", "*", "a/", "a/b", "./a/b", "0a/b", service + "/Check", service + "/Watch", service + "/check",
		"%2F" + service + "/Check", `\` + service + "/Check", "http://a/" + service + "/Check", strings.Repeat("a", 4096) + "/b"} {
		paths[path] = codes.Unimplemented
	}
	for _, hasFallback := range []bool{false, true} {
		var isIntercepted atomic.Bool
		options := []grpc.ServerOption{
			grpc.UnaryInterceptor(func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
				isIntercepted.Store(true)
				return next(ctx, request)
			}),
			grpc.StreamInterceptor(func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
				if isIntercepted.Store(true); server != nil {
					return status.Error(codes.Aborted, "Watch would not end")
				}
				return next(server, stream)
			}),
		}
		if hasFallback {
			options = append(options, grpc.NumStreamWorkers(1), grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return status.Error(unknown, "") }))
		}
		server, listener := grpc.NewServer(options...), must(net.Listen("tcp", "127.0.0.1:0"))
		healthpb.RegisterHealthServer(server, health.NewServer())
		go server.Serve(listener)
		defer server.Stop()
		client := must(grpc.NewClient("passthrough:///"+listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy()))
		defer client.Close()
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		for path, code := range paths {
			if code == unknown && !hasFallback {
				code = codes.Unimplemented
			}
			name, want := fmt.Sprintf("%.40q, fallback %t", path, hasFallback), outcome{code, code != codes.Unimplemented}
			err := client.Invoke(ctx, path, &healthpb.HealthCheckRequest{}, &healthpb.HealthCheckResponse{})
			r.expect("Serve, "+name, outcome{status.Code(err), isIntercepted.Swap(false)}, want)

			request, response := httptest.NewRequestWithContext(ctx, "POST", "/", bytes.NewReader(make([]byte, 5))), httptest.NewRecorder()
			request.ProtoMajor, request.URL.Path = 2, path
			request.Header.Set("Content-Type", "application/grpc")
			server.ServeHTTP(response, request)
			got := codes.Code(must(strconv.Atoi(response.Header().Get("Grpc-Status"))))
			r.expect("ServeHTTP, "+name, outcome{got, isIntercepted.Swap(false)}, want)
		}
	}
}

// CVE-2026-39821, as golang.org/x/net v0.57.0 behaves. The check of v0.55.0 is off before Go 1.27.

func idnaBoundaries(r *report) {
	profiles := []*idna.Profile{idna.Punycode, idna.Lookup, idna.Display, idna.Registration}
	longest := strings.Repeat("a", 58)
	// A verdict has a sign for each profile, with + if it accepts the name. The text is the result of the first.
	for _, c := range []struct{ name, verdict, text string }{
		{"", "+++-", ""},
		{"example.com", "++++", "example.com"},
		{"xn--bcher-kva.com", "++++", "bücher.com"},
		{"bücher.com", "++++", "bücher.com"},
		{"xn--tda", "++++", "ü"},
		{"xn--example-.com", "----", "example.com"},
		{"xn--a-", "----", "a"},
		{"xn--0-", "----", "0"},
		{"xn--A-", "----", "A"},
		{"xn--a-b-", "----", "a-b"},
		{"a.xn--b-.c", "----", "a.b.c"},
		{"a.xn--b-", "----", "a.b"},
		{"xn--a-.", "----", "a."},
		{".xn--a-", "----", ".a"},
		{"xn--tda.xn--a-", "----", "ü.a"},
		{"xn--a-.xn--tda", "----", "a.ü"},
		{"ü.xn--a-", "----", "ü.a"},
		{"xn--xn--tda-", "----", "xn--tda"},
		{"xn--" + longest + "-", "----", longest},
		{"xn--" + longest + "a-", "----", longest + "a"},
		{"xn--\x00-", "----", "\x00"},
		{"xn--\x7f-", "----", "\x7f"},
		{"xn--a", "+---", "\u0080"},
		{"XN--example-.com", "+---", "XN--example-.com"},
		{"Xn--a-", "+---", "Xn--a-"},
		{"XN--BCHER-KVA.com", "+++-", "XN--BCHER-KVA.com"},
		{"ｘｎ--a-", "+---", "ｘｎ--a-"},
		{"a。xn--b-", "+---", "a。xn--b-"},
		{"x\u00adn--a-", "+---", "x\u00adn--a-"},
		{"xn-a", "++++", "xn-a"},
		{"axn--b", "++++", "axn--b"},
		{"xn--", "+++-", ""},
		{"a.xn--.b", "+++-", "a..b"},
		{"xn---", "----", "xn---"},
		{"xn--99999999999", "----", "xn--99999999999"},
	} {
		for i, profile := range profiles {
			text, err := profile.ToUnicode(c.name)
			r.expect(fmt.Sprintf("profile %d accepts %q in ToUnicode", i, c.name), err == nil, c.verdict[i] == '+')
			if i == 0 {
				r.expect(fmt.Sprintf("the text of %q", c.name), text, c.text)
			}
			_, err = profile.ToASCII(c.name)
			r.expect(fmt.Sprintf("profile %d accepts %q in ToASCII", i, c.name), err == nil, c.verdict[i] == '+')
		}
	}
}

// GHSA-hrhf-2vcr-ghch, as CometBFT v0.38.19 behaves.

func orPanic(run func() bool) (result any) {
	defer func() {
		if recover() != nil {
			result = "a panic"
		}
	}()
	return run()
}

func bitsBoundaries(r *report) {
	const partsMax, votesMax = 1601, 10000
	// Each size has the number of words that is accepted for it, or -1. Upstream rounds small negative sizes to no words.
	for size, right := range map[int]int{
		0: 0, 1: 1, 63: 1, 64: 1, 65: 2, 128: 2, 129: 3, partsMax - 1: 25, partsMax: 26, partsMax + 1: 26, votesMax - 1: 157, votesMax: 157, votesMax + 1: 157,
		-1: 0, -63: 0, -64: 0, -126: 0, -127: -1, math.MinInt64: -1,
		math.MaxInt32: -1, 1<<32 + 1: -1, math.MaxInt64 - 63: -1, math.MaxInt64 - 62: -1, math.MaxInt64: -1,
	} {
		for _, words := range slices.Compact([]int{0, max(right-1, 0), max(right, 0), max(right, 0) + 1}) {
			name, fits := fmt.Sprintf("%d bits in %d words, ", size, words), words == right
			ones := func() []uint64 { return slices.Repeat([]uint64{math.MaxUint64}, words) }
			array := bitspb.BitArray{Bits: int64(size), Elems: ones()}
			check := func(call string, want bool, run func() bool) { r.expect(name+call, orPanic(run), want) }
			check("NewValidBlock", fits && size > 0 && size <= partsMax, func() bool {
				header := typespb.PartSetHeader{Total: uint32(size)}
				_, err := consensus.MsgFromProto(&consensuspb.NewValidBlock{Height: 1, BlockPartSetHeader: header, BlockParts: &array})
				return err == nil
			})
			check("ProposalPOL", fits && size != 0 && size <= votesMax, func() bool {
				_, err := consensus.MsgFromProto(&consensuspb.ProposalPOL{Height: 1, ProposalPol: array})
				return err == nil
			})
			check("VoteSetBits", fits && size <= votesMax, func() bool {
				_, err := consensus.MsgFromProto(&consensuspb.VoteSetBits{Height: 1, Type: typespb.PrevoteType, Votes: array})
				return err == nil
			})
			for _, index := range slices.Compact([]int{0, max(words*64-1, 0), words * 64, max(size, 1) - 1, max(size, 0)}) {
				check(fmt.Sprint("SetIndex ", index), index < size && index < words*64, func() bool {
					return (&bits.BitArray{Bits: size, Elems: ones()}).SetIndex(index, true)
				})
			}
			// Without the fix, PickRandom would count up to a huge size.
			if size <= votesMax+1 && size > math.MinInt64 || words == 0 {
				check("PickRandom", fits && size > 0, func() bool {
					_, ok := (&bits.BitArray{Bits: size, Elems: ones()}).PickRandom()
					return ok
				})
			}
		}
	}
	for message, want := range map[consensus.Message]bool{
		&consensus.NewValidBlockMessage{}: false, &consensus.ProposalPOLMessage{}: false, &consensus.VoteSetBitsMessage{Type: typespb.PrevoteType}: true,
	} {
		r.expect(fmt.Sprintf("%T without an array", message), orPanic(func() bool { return message.ValidateBasic() == nil }), want)
	}
	checkProposals(r)
}

// proposer notices that the switch is about to stop it, and claims to have stopped already.
type proposer struct {
	p2p.Peer
	isStopped bool
}

func (p *proposer) IsRunning() bool { p.isStopped = true; return false }
func (p *proposer) Get(string) any  { return consensus.NewPeerState(p) }
func (p *proposer) ID() p2p.ID      { return "proposer" }

// checkProposals covers the release's other security fix, because the recipe includes it.
func checkProposals(r *report) {
	const part = 1 << 16
	set, _ := comet.RandValidatorSet(1, 1)
	for bytesMax, partsMax := range map[int64]uint32{-1: 1600, 1: 1, part - 1: 1, part: 1, part + 1: 2, 1600 * part: 1600} {
		genesis := state.State{InitialHeight: 1, Validators: set, ConsensusParams: *comet.DefaultConsensusParams()}
		genesis.ConsensusParams.Block.MaxBytes = bytesMax
		reactor := consensus.NewReactor(consensus.NewState(config.DefaultConsensusConfig(), genesis, nil, nil, nil, nil), false)
		// The reactor counts as running, but has no routines and no network.
		reactor.BaseService, reactor.Switch = *lifecycle.NewBaseService(nil, "", &lifecycle.BaseService{}), &p2p.Switch{}
		must(0, reactor.Start())
		for _, parts := range slices.Compact([]uint32{0, partsMax - 1, partsMax, partsMax + 1, math.MaxInt32, 1 << 31, math.MaxUint32}) {
			peer, hash := &proposer{}, make([]byte, 32)
			block := typespb.BlockID{Hash: hash, PartSetHeader: typespb.PartSetHeader{Total: parts, Hash: hash}}
			proposal := typespb.Proposal{Type: typespb.ProposalType, Height: 1, PolRound: -1, BlockID: block, Signature: hash}
			reactor.Receive(p2p.Envelope{Src: peer, ChannelID: consensus.DataChannel, Message: &consensuspb.Proposal{Proposal: proposal}})
			r.expect(fmt.Sprintf("%d parts for at most %d bytes stop the peer", parts, bytesMax), peer.isStopped, parts == 0 || parts > partsMax)
		}
	}
}
