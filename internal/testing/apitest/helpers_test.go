//go:build heavy

package apitest

import (
	"os"
	"testing"

	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestMain(m *testing.M) {
	testkit.ManyStores()
	os.Exit(m.Run())
}

// The helpers of testcluster, under short names.
var (
	bubble     = testcluster.Bubble
	within     = testcluster.Within
	must       = testcluster.Must
	newCluster = testcluster.New
	primary    = testcluster.Primary
	follow     = testcluster.Follow
	inStep     = testcluster.InStep
	inSync     = testcluster.InSync
	settle     = testcluster.Settle
	key        = testcluster.Key
	keyIn      = testcluster.KeyIn
	value      = testcluster.Value
	fill       = testcluster.Fill
	same       = testcluster.Same
	observe    = testcluster.Observe
	newGate    = testcluster.NewGate
	errPlanned = testcluster.ErrPlanned
)
