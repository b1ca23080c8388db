# Builds Go daemons as their vendors release them: in a checkout, with the release's toolchain and flags.
# The checkout and the module cache lie at paths that are gone afterwards. Needs root, go, git, gcc and jq.
# shellcheck shell=bash

# Usage: vendor_build NAME FILE   Sets $version.
vendor_build() {
  local module output checkout
  output=$(realpath -m "$2") checkout=$(mktemp -d)
  case $1 in
    nats-server)
      module=github.com/nats-io/nats-server/v2 version=v2.11.8
      check_out "$module" .
      compile go1.24.6 0 . -trimpath -ldflags="-w -X $module/server.serverVersion=$version -X $module/server.gitCommit=0123abc" .
      ;;
    etcd)
      version=v3.6.4
      for module in server api pkg client/pkg; do check_out "go.etcd.io/etcd/$module/v3" $module; done
      check_out go.etcd.io/etcd/client/v3 client/v3
      compile go1.23.11 0 server -trimpath -installsuffix=cgo -ldflags=-X=go.etcd.io/etcd/api/v3/version.GitSHA=0123abc .
      ;;
    cometbft)
      module=github.com/cometbft/cometbft version=v0.38.18
      check_out "$module" .
      compile go1.22.12 0 . -ldflags="-s -w -X $module/version.TMGitCommitHash=0123abc" ./cmd/cometbft/main.go
      ;;
    geth)
      module=github.com/ethereum/go-ethereum version=v1.16.2
      check_out "$module" .
      compile go1.24.4 1 . -trimpath -tags=urfave_cli_no_docs,ckzg,osusergo,netgo \
        -ldflags="-X $module/internal/version.gitCommit=0123abc -extldflags '-static -Wl,--strip-all,--build-id=none,-z,stack-size=0x800000'" ./cmd/geth
      ;;
  esac
  rm -rf "$checkout"
}

# Usage: check_out MODULE DIRECTORY
check_out() {
  mkdir -p "$checkout/source/$2"
  cp -r --no-preserve=mode "$(go mod download -C / -json "$1@$version" | jq --raw-output --exit-status .Dir)/." "$checkout/source/$2"
}

# Usage: compile TOOLCHAIN CGO DIRECTORY ARGUMENT...
compile() {
  local git=(git -C "$checkout/source" -c user.name=release -c user.email=release@example.org)
  "${git[@]}" init --quiet && "${git[@]}" add --all && "${git[@]}" commit --quiet --message release && "${git[@]}" tag "$version"
  # shellcheck disable=SC2016
  GOTOOLCHAIN=$1 CGO_ENABLED=$2 GOFLAGS=-buildvcs=auto unshare --mount sh -ec '
    cache=$(GOTOOLCHAIN=local go env GOMODCACHE)
    mount -t tmpfs tmpfs /mnt && mkdir /mnt/source /mnt/modules
    mount --bind "$0/source" /mnt/source && mount --bind "$cache" /mnt/modules
    GOMODCACHE=/mnt/modules exec go build "$@"' "$checkout" -C "/mnt/source/$3" -o "$output" "${@:4}"
}
