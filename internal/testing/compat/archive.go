package compat

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvarchive"
)

// CheckArchive continues the release's archive, if that has had cuts which have expired. Those
// must not count as lost, and all others must stay. Call it within ten minutes of Written.
func (s *State) CheckArchive(ctx context.Context, t testing.TB, n *kv.Node, r Release) {
	t.Helper()
	if s.ExpiredCut.IsZero() {
		return
	}
	dir := t.TempDir()
	r.Unpack(t, "archive", dir)
	store := kvarchive.Dir(dir)
	before, err := kvarchive.Moments(ctx, store)
	must(t, err)

	// With this Keep, the first sweep comes after 70 s.
	running, stop := context.WithTimeout(ctx, 90*time.Second)
	defer stop()
	var archiving sync.WaitGroup
	archiving.Go(func() {
		_ = kvarchive.Run(running, n, store, kvarchive.Options{Keep: 20 * time.Minute})
	})
	time.Sleep(85 * time.Second)
	status := n.Status().Archive
	archiving.Wait()
	if status.Failure != "" || status.Lost > 0 || !status.Oldest.Equal(before[0].Time) {
		t.Errorf("the archive has the status %+v", status)
	}

	after, err := kvarchive.Moments(ctx, store)
	must(t, err)
	if len(after) <= len(before) || !after[0].Time.Equal(before[0].Time) ||
		after[len(after)-1].Timeline != before[0].Timeline {
		t.Errorf("the archive had the cuts %v, and has %v", before, after)
	}
	_, err = kvarchive.Find(ctx, store, s.ExpiredCut, "")
	if !errors.Is(err, kvarchive.ErrNoMoment) {
		t.Errorf("a cut that has expired: got %v, want ErrNoMoment", err)
	}
}
