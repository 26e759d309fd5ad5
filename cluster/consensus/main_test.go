//go:build heavy

package consensus_test

import (
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestMain(m *testing.M) {
	// Each of Raft's connections allocates large buffers, and little of that stays alive.
	debug.SetGCPercent(400)
	// Each entry of Raft is a flush. The larger sizes wait for a real disk.
	if testkit.BySize(true, false, false) {
		testkit.ManyStores()
	}
	// Voters in a bubble mostly wake each other, which costs more across processors. -cpu
	// overrides this.
	runtime.GOMAXPROCS(testkit.BySize(1, 1, 0))
	os.Exit(m.Run())
}

// Virtual time is not free: idle voters exchange more than a hundred messages in each second of it.

// snapshotEvery is how often the voters of a group check whether a snapshot is due.
var snapshotEvery = testkit.BySize(time.Second, time.Second, 30*time.Second)

// awaitSnapshots waits until each voter has checked. Raft waits for up to twice the interval.
func awaitSnapshots() { time.Sleep(2*snapshotEvery + 100*time.Millisecond) }

// settle waits for longer than any periodic task of a voter pauses.
func settle() { time.Sleep(testkit.BySize(6*time.Second, 6*time.Second, 30*time.Second)) }
