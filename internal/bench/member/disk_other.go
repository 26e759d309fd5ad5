//go:build !linux

package member

import (
	"errors"
	"syscall"
	"time"
)

// OwnMounts returns nil: only Linux has mount namespaces.
func OwnMounts() *syscall.SysProcAttr { return nil }

func mountDisk(string) error          { return errors.ErrUnsupported }
func fillDisk(string) error           { return errors.ErrUnsupported }
func slowFlushes(time.Duration) error { return errors.ErrUnsupported }
