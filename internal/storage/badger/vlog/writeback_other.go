//go:build !linux

package vlog

import "os"

// StartWriteBack does nothing here: Badger's flush does all the work.
func StartWriteBack(*os.File, int64) error { return nil }

// CacheAhead does nothing here.
func CacheAhead(*os.File, int64, int) {}
