// Package hook lets the tests of this module change a node from inside: make a step fail, or give
// the node a clock that runs wrong or an engine that breaks. Nobody else can do that. A Set comes
// with the transport that a node is opened with (Carrier), and code outside this module cannot name
// the type. Without a Set, no hook is called.
//
// In the same way, package kvhost marks the nodes that it runs (Hosted), and other packages of this
// module reach the node within a kv.Node (NodeOf), or keep something with it (Attached).
package hook
