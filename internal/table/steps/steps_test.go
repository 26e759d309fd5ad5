//go:build heavy

package steps

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
)

func TestLoadCountsARowWhoseCommitWasUnconfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rows := []row{{outcome: rowWritten}, {outcome: rowEqual}}
		markUnconfirmed(rows)
		rows[0].outcome = rowEqual // the next run finds it stored
		done := LoadResult{progress: &Progress{last: time.Now()}}
		done.add(rows)
		if done.Written != 1 {
			t.Errorf("got %d rows written, want 1", done.Written)
		}
	})
}

func TestStepsBackOffWhileTheStoreIsOverloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fails := func(with error) (tries int, took time.Duration) {
			began := time.Now()
			err := Persist(t.Context(), func() error {
				tries++
				return with
			})
			if !errors.Is(err, with) {
				t.Fatalf("the error is %v, want %v", err, with)
			}
			return tries, time.Since(began)
		}
		if _, took := fails(kv.ErrNoOwner); took > stepPatience+time.Second {
			t.Errorf("got %v without a primary, want %v", took, stepPatience)
		}
		tries, took := fails(kv.ErrOverloaded)
		if took < overloadPatience || took/time.Duration(tries) < time.Second {
			t.Errorf("got %d tries in %v, want long pauses for %v", tries, took, overloadPatience)
		}
	})
}
