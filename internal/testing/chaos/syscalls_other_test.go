//go:build unix && !linux

package chaos

import (
	"errors"
	"os/exec"
)

// breaker is nothing here: only on Linux can one process answer the system calls of another.
type breaker struct{}

func (breaker) begin(*exec.Cmd, string) error { return nil }
func (breaker) drop()                         {}
func (breaker) serve(int)                     {}

func handOver() error { return errors.New("system calls can be broken on Linux only") }
