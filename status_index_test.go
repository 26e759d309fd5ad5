package kv_test

import (
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	tc "github.com/hessonite/kv/internal/testcluster"
	"github.com/hessonite/kv/kvtest"
)

func TestStatusShowsTheKeyIndex(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		index, held := tc.Indexes(1)
		c := kvtest.NewGroup(t, 1, held)
		for _, step := range []struct {
			take    func()
			name    string
			percent float64
		}{
			{func() {}, "none", 0},
			{func() { index[0].Build(250) }, "building", 25},
			{func() { index[0].Build(1200) }, "building", 99}, // the total is an estimate
			{index[0].Finish, "ready", 100},
		} {
			time.AfterFunc(time.Second, step.take) // nothing but the index changes
			c.WaitStatus(0, step.name, func(s kv.Status) bool {
				return s.Index.State.String() == step.name && s.Index.Percent == step.percent
			})
		}
	})
}
