// Package state is what a node's driver publishes: its state, its term, the routes, and the slots
// that it serves. The other parts of the node read these without a lock, and wait for them to
// change. Nothing here calls the driver.
package state
