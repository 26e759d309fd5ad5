//go:build heavy

package compat

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/storage"
)

// A standalone node of an earlier release was closed or killed, and may be encrypted. This release
// has all its entries, and serves a watch from its journal.
func TestCompatNodes(t *testing.T) {
	eachNode(t, func(t *testing.T, was *State, o kv.Options) {
		if o.EncryptionKey != nil {
			_, err := kv.Open(t.Context(), kv.Options{Dir: o.Dir})
			if !errors.Is(err, kv.ErrEncryptionKey) {
				t.Fatalf("without the key: %v", err)
			}
		}
		ctx, n := openComplete(t, was, o)
		var changed []string
		for e, err := range n.Watch(ctx, nil, was.Position) {
			must(t, err)
			if changed = append(changed, string(e.Key)); len(changed) == len(was.Changed) {
				break
			}
		}
		if !slices.Equal(changed, was.Changed) {
			t.Errorf("the watch yields %q, not %q", changed, was.Changed)
		}

		it := kv.Item{Key: []byte("early/5000"), Value: make([]byte, 2000)}
		must(t, n.Set(ctx, it.Key, it.Value, kv.WriteVersion(&it.Version)))
		was.Note(it)
		must(t, n.Close())
		openComplete(t, was, o)
		hasTimeMarks(t, was, o.Dir)
	})
}

// hasTimeMarks checks that the tombstones have kept their age. A node without marks makes new ones.
func hasTimeMarks(t *testing.T, was *State, dir string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "META"))
	must(t, err)
	var meta struct{ TimeMarks storage.TimeMarks }
	must(t, json.Unmarshal(text, &meta))
	if len(was.TimeMarks) > 0 && !slices.Equal(meta.TimeMarks, was.TimeMarks) {
		t.Errorf("the time marks are %v, not %v", meta.TimeMarks, was.TimeMarks)
	}
}

// A new key makes Open write all data anew. Without the logs of Badger's memtables, the last writes
// of a killed node can come only from its journal.
func TestCompatNodesGetANewKey(t *testing.T) {
	eachNode(t, func(t *testing.T, was *State, o kv.Options) {
		logs, err := filepath.Glob(filepath.Join(o.Dir, "*", "*.mem"))
		must(t, err)
		for _, name := range logs {
			must(t, os.Remove(name))
		}
		if o.EncryptionKey != nil {
			o.OldEncryptionKeys = [][]byte{o.EncryptionKey}
		}
		o.EncryptionKey = []byte("another key, of thirty-two bytes")
		openComplete(t, was, o)
	})
}

func eachNode(t *testing.T, f func(*testing.T, *State, kv.Options)) {
	for _, release := range Releases() {
		for _, name := range release.State(t, "closed").Nodes {
			t.Run(string(release)+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					was, dir := release.State(t, name), t.TempDir()
					release.Unpack(t, name, dir)
					time.Sleep(time.Until(was.Written.Add(10 * time.Second)))
					f(t, was, kv.Options{Dir: dir, EncryptionKey: was.EncryptionKey})
				})
			})
		}
	}
}

func openComplete(t *testing.T, was *State, o kv.Options) (context.Context, *kv.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	n, err := kv.Open(ctx, o)
	must(t, err)
	t.Cleanup(func() { must(t, n.Close()) })
	must(t, n.Ready(ctx))
	was.CheckReceipts(ctx, t, n)
	was.CheckScan(ctx, t, n)
	return ctx, n
}
