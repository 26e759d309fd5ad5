//go:build !linux

package logpages

import "os"

func cache(*os.File, int64, int64) error { return nil }

func allocate(*os.File, int64, int64) error { return nil }
