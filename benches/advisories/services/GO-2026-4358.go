package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"

	"github.com/sigstore/sigstore/pkg/tuf"
	"github.com/theupdateframework/go-tuf/data"
	"github.com/theupdateframework/go-tuf/pkg/keys"
	"github.com/theupdateframework/go-tuf/sign"
	"github.com/theupdateframework/go-tuf/util"
)

var home, key, version = must(os.MkdirTemp("", "tuf")), must(keys.GenerateEd25519Key()), int64(0)
var mirror = httptest.NewServer(http.FileServer(http.Dir(home + "/mirror")))

func write(name string, content []byte) []byte {
	os.MkdirAll(filepath.Dir(home+name), 0o700)
	check(os.WriteFile(home+name, content, 0o600))
	return content
}

// update publishes these targets beside `key`, all with the same content, and lets the client fetch them.
func update(names ...string) error {
	root, targets, snapshot, timestamp := data.NewRoot(), data.NewTargets(), data.NewSnapshot(), data.NewTimestamp()
	version++
	root.Version, root.ConsistentSnapshot, targets.Version, snapshot.Version, timestamp.Version = 1, false, version, version, version
	root.AddKey(key.PublicData())
	for _, name := range append(names, "key") {
		targets.Targets[name] = must(util.GenerateTargetFileMeta(bytes.NewReader(write("/mirror/targets/key", []byte("content")))))
	}
	snapshot.Meta["targets.json"], timestamp.Meta["snapshot.json"] = data.SnapshotFileMeta{Version: version}, data.TimestampFileMeta{Version: version}
	for role, content := range map[string]any{"root": nil, "targets": targets, "snapshot": snapshot, "timestamp": timestamp} {
		root.Roles[role] = &data.Role{KeyIDs: key.PublicData().IDs(), Threshold: 1}
		write("/mirror/"+role+".json", must(json.Marshal(must(sign.Marshal(cmp.Or(content, any(root)), key)))))
	}
	return tuf.Initialize(context.Background(), mirror.URL, must(json.Marshal(must(sign.Marshal(root, key)))))
}

func init() {
	os.Setenv(tuf.TufRootEnv, home+"/cache")
	check(update())
}

func use() any { return string(must(must(tuf.NewFromEnv(context.Background())).GetTarget("key"))) }

var probes = attacks{
	"read":  func() bool { write("/private", []byte("content")); return update("../../private") == nil },
	"write": func() bool { update("../../key"); return succeeds(os.Stat(home + "/key")) },
}
