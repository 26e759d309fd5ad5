//go:build !linux

package mapped

// Region is where Badger has mapped a file. Only Linux tells that.
type Region struct{}

// Logs returns no regions.
func Logs(string) map[string]Region { return nil }

// ReadAtRandom does nothing.
func (Region) ReadAtRandom() {}

// PrepareWrite does nothing.
func (Region) PrepareWrite(from, to int64) error { return nil }
