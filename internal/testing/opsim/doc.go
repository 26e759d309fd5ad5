// Package opsim runs clusters of kvhost in virtual time, under an operator who makes mistakes.
//
// A seed draws a first cluster and some mistakes. The operator changes Peers on some hosts only,
// and starts hosts with empty, old, copied and standalone directories, at times while the network
// is split. Then the network heals, and the operator does what the hosts print, and nothing else.
//
// # What must hold
//
//   - Once the hosts have talked, no two clusters acknowledge writes if a voter of one lists a host
//     of the other.
//   - Following the advice ends with one cluster, in which every host is ready.
//   - No directory drops an acknowledged write that no other holds, and the last cluster has every
//     one that some directory holds. The exception is a step whose advice has named the loss.
//   - A copy of any directories that starts under other addresses never dials the original, and
//     neither do the empty hosts and the workers that join it. copies_test.go also runs such copies
//     over TCP and TLS, and moves whole clusters.
//
// # Using it
//
//	go test -tags=heavy -run Seeds -seeds 3000         more seeds
//	go test -tags=heavy -run Seeds -seed 17 -count 20  one of them
//
// A seed fixes what the operator draws, and not how goroutines take turns.
package opsim
