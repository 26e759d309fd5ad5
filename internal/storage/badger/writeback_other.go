//go:build !linux

package badger

import "os"

// startWriteBack does nothing here: Badger's flush does all the work.
func startWriteBack(*os.File, int64) error { return nil }

// cacheAhead does nothing here.
func cacheAhead(*os.File, int64) {}
