package wire

import "errors"

// Package consensus exports these errors, and says what to do about them.
var (
	ErrOtherCluster = errors.New("another cluster")
	ErrProtocol     = errors.New("malformed message")
	ErrStateLost    = errors.New("a voter has lost its state")
)
