package hook

// Host is what package kvhost tells a node beyond its options.
type Host struct{}

// Hosted is a cluster.Coordinator that brings a Host to the node that uses it.
type Hosted interface{ Host() Host }
