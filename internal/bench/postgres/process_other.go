//go:build !linux

package postgres

import "syscall"

func processAttributes() *syscall.SysProcAttr { return nil }
