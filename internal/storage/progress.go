package storage

// SlowCapture is a Capture that may pass many entries before it has a block to return.
type SlowCapture interface {
	// OnProgress has Next call f now and then while it gets on. f must not wait.
	OnProgress(f func())
}
