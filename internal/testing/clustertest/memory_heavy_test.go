//go:build heavy

package clustertest_test

import (
	"testing"

	"github.com/hessonite/kv/internal/testing/clustertest"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// TestMemoryRealTime runs the suite as coordinators on several machines have to.
func TestMemoryRealTime(t *testing.T) {
	testkit.Slow(t)
	clustertest.Run(t, clustertest.Factory{Open: openMemory})
}
