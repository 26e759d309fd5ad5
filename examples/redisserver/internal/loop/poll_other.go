//go:build !linux

package loop

import (
	"errors"
	"net"
	"os"
	"time"
)

// There is no poller here: each client has a goroutine.
func newPoller() (poller, error) { return nil, errors.ErrUnsupported }

// Detach fails on this system.
func Detach(*net.TCPConn) (*Socket, error) { return nil, errors.ErrUnsupported }

func fileOf(int) (*os.File, error)                    { return nil, errors.ErrUnsupported }
func readNow(int, []byte) (int, error)                { return 0, errors.ErrUnsupported }
func writeNow(int, []byte) (int, error)               { return 0, errors.ErrUnsupported }
func closeNow(int) error                              { return errors.ErrUnsupported }
func hasMore(int) bool                                { return false }
func writableWithin(int, time.Duration) (bool, error) { return false, errors.ErrUnsupported }
