//go:build heavy

package main

import (
	"errors"
	"testing"

	"github.com/hessonite/kv/internal/bench/catchup"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestCatchup(t *testing.T) {
	testkit.RealTime(t)
	smokeCatchup(t, laneKV)
}

// The full size is `go run . -what blips`. A test does not judge by the clock.
func TestBlips(t *testing.T) {
	testkit.RealTime(t)
	t.Setenv("TMPDIR", t.TempDir())
	o := options{scale: 1, records: 10_000, rounds: 2}
	err := o.checkBlips(t.Context(), t.Output())
	if err != nil && !errors.Is(err, catchup.ErrSlow) {
		t.Error(err)
	}
}
