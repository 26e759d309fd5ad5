// Package testcluster is what the tests of this module share:
//
//   - a cluster, with nodes in memory or on disk (flag -disk), and with a coordinator in memory or
//     on Raft (flag -raft)
//   - data to fill the cluster with, and ways to compare two nodes
//   - functions that wait for the states that tests are about
//   - faults at exact steps within a node
//
// Everything except the comparison of data expects to run in a bubble of testing/synctest, where
// time is virtual.
package testcluster
