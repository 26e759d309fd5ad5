//go:build heavy

package scenario

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
)

// restoredPairs returns what a standalone node serves after it has restored the files.
func restoredPairs(t *testing.T, full []byte, more ...[]byte) (string, error) {
	n, err := kv.Open(t.Context(), kv.Options{})
	must(t, err)
	defer n.Close()
	var opts []kv.RestoreOption
	for _, file := range more {
		opts = append(opts, kv.Incremental(bytes.NewReader(file)))
	}
	if _, err := kv.Restore(t.Context(), n, bytes.NewReader(full), opts...); err != nil {
		return "", err
	}
	var pairs []string
	for it, err := range n.Scan(t.Context(), nil) { // it needs every shard to be served
		must(t, err)
		pairs = append(pairs, string(it.Key)+"="+string(it.Value))
	}
	slices.Sort(pairs)
	return strings.Join(pairs, " "), nil
}

func TestBackupsAroundASplit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := toHalve(t, 3, 2, markedAsHosts())
		out, ctx, none := c.Node(2), t.Context(), kv.Version{}
		backup := func(g cluster.GroupID, since kv.Version, records int64) []byte {
			t.Helper()
			var file bytes.Buffer
			v, err := out.BackupGroup(ctx, &file, g, since)
			must(t, err)
			sum, err := checkpoint.Verify(bytes.NewReader(file.Bytes()), checkpoint.Limits{})
			if err != nil || sum.Version() != v || sum.Totals.Entries != records {
				t.Errorf("%v has %d records, want %d: %v", v, sum.Totals.Entries, records, err)
			}
			return file.Bytes()
		}
		gives := func(want string, full []byte, more ...[]byte) {
			t.Helper()
			if got, err := restoredPairs(t, full, more...); got != want {
				t.Errorf("restored %q, want %q: %v", got, want, err)
			}
		}
		setEach(t, out, "a=1 b=1 c=1 d=1")
		var whole bytes.Buffer
		before, err := out.Backup(ctx, &whole, none)
		must(t, err)
		old, born := before.Group(), halve(t, c, 0, 1)
		for i := range c.Len() {
			if _, err := c.Node(i).Backup(ctx, io.Discard, none); !errors.Is(err,
				kv.ErrCrossGroup) {
				t.Errorf("one file for two groups: %v", err)
			}
		}
		half := backup(born, none, 2)
		setEach(t, out, "a=2 b=2")
		gives("a=2 d=1", whole.Bytes(), backup(born, before, 1))
		gives("b=2 c=1", whole.Bytes(), backup(old, before, 1))
		if _, err := restoredPairs(t, half, backup(old, before, 1)); !errors.Is(err,
			kv.ErrBadBackup) {
			t.Errorf("one part on top of the other: %v", err)
		}
		w := startWatch(t, out, "", kv.Now)
		for _, g := range []cluster.GroupID{old, born} { // until both have dropped the other's shards
			var err error
			for ctx := within(t, time.Minute); err == nil; time.Sleep(time.Second) {
				_, err = out.BackupGroup(ctx, io.Discard, g, before)
			}
			if !errors.Is(err, kv.ErrVersionGone) {
				t.Errorf("an incremental backup across the drop: %v", err)
			}
		}
		gives("a=2 d=1", backup(born, none, 2))
		gives("b=2 c=1", backup(old, none, 2))
		setEach(t, out, "a=3 b=3")
		time.Sleep(time.Second)
		wantPerKey(t, "across the drop", w.seen(), "a=3 b=3")
		c.Kill(1)
		if _, err := out.BackupGroup(ctx, io.Discard, born, none); !errors.Is(err,
			kv.ErrRecovering) {
			t.Errorf("a backup of a dead primary: %v", err)
		}
	})
}
