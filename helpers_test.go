package kv_test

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
	inSync     = testcluster.InSync
	key        = testcluster.Key
	value      = testcluster.Value
)
