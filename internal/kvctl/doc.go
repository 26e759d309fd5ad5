// Package kvctl has the commands of the operator's tool. It is apart from cmd/kvctl so that a
// program in another module can have the same commands, with dependencies that the root lacks.
package kvctl
