package compat

import (
	"context"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/testing/synctest"
	"github.com/hessonite/kv/internal/testing/testsize"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
)

// A lone host keeps the level of its earlier release for an hour. Its migrations do not wait.
func TestCompatALoneHostMigratesBeforeItsLevelRises(t *testing.T) {
	testsize.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const v07 = Release("80734032")
		was, dir := v07.State(t, "closed"), t.TempDir()
		v07.Unpack(t, was.LoneHosts[0], dir)
		time.Sleep(time.Until(v07.State(t, was.LoneHosts[0]).Written.Add(10 * time.Second)))
		numbers := kvtable.New("numbers", func(i int) kvtable.Key { return kvtable.K(i) })
		m := kvtable.NewMigration("drop", numbers,
			func(tx *kv.Tx, i int) error { return numbers.Delete(tx, kvtable.K(i)) })
		fill := kv.PartFunc(func(ctx context.Context, n *kv.Node) error {
			return n.Transact(ctx, func(tx *kv.Tx) error { return numbers.Put(tx, 7) })
		})
		h, err := kvhost.Start(t.Context(), kvhost.Options{Dir: dir}, numbers, fill)
		must(t, err)
		defer func() { must(t, h.Close()) }()
		time.Sleep(2 * time.Second)
		done, err := m.Done(h.Node().Reader(t.Context()))
		if level := h.Node().View().Level; !done || level != feature.Floor {
			t.Fatalf("at level %d, Done is %v: %v", level, done, err)
		}
	})
}
