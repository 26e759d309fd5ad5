//go:build heavy

package scenario

import "github.com/hessonite/kv/internal/testing/testcluster"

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
	healing    = testcluster.Healing
	key        = testcluster.Key
	keyIn      = testcluster.KeyIn
	value      = testcluster.Value
	fill       = testcluster.Fill
	dump       = testcluster.Dump
	same       = testcluster.Same
	sameSlot   = testcluster.SameSlot
	observe    = testcluster.Observe
	newGate    = testcluster.NewGate
	errPlanned = testcluster.ErrPlanned
)
