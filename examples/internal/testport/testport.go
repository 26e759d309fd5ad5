// Package testport finds ports for servers that a test stops and starts again.
package testport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"
)

// The kernel picks no port below 32768 by itself. So no other test gets one of these by accident
// while its server is down.
const first, count = 26_000, 6_000

var (
	offset = rand.Int64N(count) // keeps test processes apart
	tried  atomic.Int64
)

// Addr returns a free address on 127.0.0.1. Each call returns another one.
func Addr(t testing.TB) string {
	t.Helper()
	for range count {
		addr := fmt.Sprint("127.0.0.1:", first+(offset+tried.Add(1))%count)
		if l, err := net.Listen("tcp", addr); err == nil && l.Close() == nil {
			return addr
		}
	}
	t.Fatal("no port is free")
	return ""
}
