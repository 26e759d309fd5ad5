//go:build heavy

package kvhost_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
)

// untilIdle is how long after the last write the voters have certainly stopped writing.
const untilIdle = 5 * time.Second

func TestIdleVotersLeaveTheirDisksAlone(t *testing.T) {
	var writes atomic.Int64
	count := func(_ int, o *kvhost.Options) {
		private.Of(&o.Node).Voter.BeforeWrite = func() error { writes.Add(1); return nil }
	}
	inWard(t, count, func(t *testing.T, w ward) {
		primary, leader, _ := w.apart()
		w.write(primary, time.Second)
		time.Sleep(untilIdle)
		writes.Store(0)
		time.Sleep(5 * time.Second)
		if n, s := writes.Load(), w.Node(primary).Status(); n > 0 || !s.CanRead {
			t.Errorf("the voters have written %d times in 5 s; the primary is %v", n, s.State)
		}

		w.SlowDisk(leader, 150*time.Millisecond)
		if w.write(primary, 4*time.Second); w.leader(primary) == leader {
			t.Error("writes have begun again, and the voter with the slow disk still leads")
		}
	})
}

func TestIdleLeaderFindsItsDiskSick(t *testing.T) {
	testkit.Slow(t)
	for _, flush := range []time.Duration{150 * time.Millisecond, 2 * time.Second} {
		inWard(t, nil, func(t *testing.T, w ward) {
			primary, sick, _ := w.apart()
			epoch := w.group(primary).Epoch
			time.Sleep(untilIdle)
			w.SlowDisk(sick, flush)
			time.Sleep(time.Minute + 5*time.Second)
			if w.leader(primary) == sick || w.group(primary).Epoch != epoch {
				t.Errorf("%v: the leader is %d, and was %d; %v",
					flush, w.leader(primary), sick, w.group(primary))
			}
		})
	}
}
