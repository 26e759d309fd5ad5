package raftstore

import (
	"errors"

	"github.com/hessonite/kv/internal/disk/boltcheck"
)

// Package consensus exports these errors, and says what to do about them.
var (
	ErrDamaged = boltcheck.ErrDamaged
	ErrLocked  = errors.New("directory is in use")
	ErrDisk    = errors.New("a voter's disk has failed")
)
