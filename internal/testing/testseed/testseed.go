package testseed

import (
	"crypto/sha256"
	"encoding/binary"
	"os"
	"testing"
)

// For returns the seed of a test, and logs how to get it again. Each subtest has another one.
func For(t testing.TB) uint64 {
	t.Helper()
	t.Logf("the seed derives from TEST_SEED=%s", os.Getenv("TEST_SEED"))
	return Of(t.Name())
}

// Of returns the seed that belongs to a name.
func Of(name string) uint64 {
	sum := sha256.Sum256([]byte(os.Getenv("TEST_SEED") + " " + name))
	return binary.LittleEndian.Uint64(sum[:])
}
