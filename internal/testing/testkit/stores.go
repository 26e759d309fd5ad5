package testkit

import "runtime/debug"

// ManyStores makes it cheaper to open and close stores. TestMain calls it. Tests that are about
// disks do so only at the quick size.
func ManyStores() {
	// Each store allocates megabytes that soon are garbage. By default the runtime would return
	// them to the kernel, and fault them in again for the next store.
	debug.SetGCPercent(400)
	// A flush proves nothing where a crash is a copy of the directory. The files stay real, and so
	// do Badger and bbolt.
	keepFilesInMemory()
}
