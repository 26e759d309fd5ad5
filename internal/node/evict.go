package node

// evictor is the state of eviction.
type evictor struct{}
