// Package clustertest provides test support for coordinators. Run is the conformance suite that
// every cluster.Coordinator with leases must pass. Flaky wraps a coordinator so that tests can make
// it fail.
//
// Run also accepts coordinators from outside this module:
//
//	func TestMine(t *testing.T) {
//		clustertest.Run(t, clustertest.Factory{
//			Open: func(t testing.TB, o cluster.Options) cluster.Coordinator { return mine.Open(o) },
//		})
//	}
package clustertest
