package kv_test

import (
	"os"
	"testing"

	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testsetup"
)

// TestMain lets a process of this test binary be one of the hosts of Example_threeNodesTCP.
func TestMain(m *testing.M) {
	if arg := os.Getenv(hostEnv); arg != "" {
		runHost(arg)
		return
	}
	testsetup.ManyStores()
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
