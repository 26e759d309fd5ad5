//go:build !linux || race

package transport

import (
	"errors"
	"syscall"
)

// maxShort is 0, so package net makes all calls.
const maxShort = 0

type shortCalls struct{}

func newShortCalls(syscall.RawConn) (reads, writes *shortCalls) { return nil, nil }

func (*shortCalls) move([]byte) (int, error) { return 0, errors.ErrUnsupported }
