// Kvctl is the operator's tool for hosts of package kvhost.
//
//	go install github.com/hessonite/kv/cmd/kvctl@latest
//	kvctl recover -dir DIR [-yes]
//
// recover brings a cluster back after a majority of its peers has lost its disks. It explains what
// will happen and asks, unless -yes is given.
//
// The exit status is 0 after success, 1 after a failure or a refusal, and 2 for wrong arguments.
package main
