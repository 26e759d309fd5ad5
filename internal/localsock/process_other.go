//go:build !linux

package localsock

import (
	"errors"
	"net"
)

// processAt fails on these systems, where only the mode of the folder keeps other users out.
func processAt(net.Conn) (process, error) { return process{}, errors.ErrUnsupported }
