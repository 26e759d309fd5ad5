package testport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// Linux picks no port below 32768 by itself.
const first, count = 20_000, 12_000

// Addr returns a free address on 127.0.0.1. Until the test ends, no other call returns the same
// one, in any process.
func Addr(t testing.TB) string {
	t.Helper()
	for range count {
		addr := fmt.Sprint("127.0.0.1:", first+rand.IntN(count))
		// The UDP port of the same number is the lock. The kernel frees it if the process dies.
		lock, err := net.ListenPacket("udp", addr)
		if err != nil {
			continue
		}
		if l, err := net.Listen("tcp", addr); err == nil && l.Close() == nil {
			t.Cleanup(func() { _ = lock.Close() })
			return addr
		}
		_ = lock.Close()
	}
	t.Fatal("no port is free")
	return ""
}
