// Package rig holds what the simulations, the scenarios and the tests with real processes share.
//
// The hosts are those that users get: kvtest.NewHosts, or kvtest.NewCluster for bare nodes. On top
// of them this package has:
//
//   - Fleet, a cluster of kvhost with the faults that a seed may draw for it (Fleet.Strike), and
//     with what must hold for it whatever its clients do (Fleet.Rest). Other faults last until
//     Fleet.Cure, and Fleet.Suffices says whether the healthy hosts must serve meanwhile.
//   - HarmLink, the faults of a link, and Schedule, which ends faults after a while.
//   - Decisions, the check that all voters show the same views.
//   - History and Register, which check that calls on a key are linearizable.
//   - Seeds, with the flags that all simulations share, and Tally, which counts what they reach.
//   - Trace, the story that a failed seed prints.
package rig
