// Kvctl is the operator's tool for a cluster. It talks to the service's kvhost.Serve, or to another
// admin handler. Some commands work on files and directories, without a running node.
//
//	go install github.com/hessonite/kv/cmd/kvctl@latest
//	export KVCTL_ADDR=n1.example.com:8443,n2.example.com:8443 KVCTL_TOKEN=$(cat token)
//	kvctl status
//	kvctl help
//
// A dangerous command explains what will happen and asks, unless -yes is given.
//
// The exit status is 0 after success, 1 after a failure or a refusal, 2 for wrong arguments, 3 if
// the outcome is unknown, and 4 if a key was not found or an import has left something out.
//
// `kvctl help COMMAND` explains each command. For an introduction, see
// https://github.com/hessonite/kv/blob/main/docs/running.md#connect-kvctl.
package main
