module example.org/probes

go 1.24

require (
	github.com/cometbft/cometbft v0.38.18
	github.com/ethereum/go-ethereum v1.16.2
	google.golang.org/grpc v1.71.1
)
