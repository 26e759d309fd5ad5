package kvhost

import (
	"testing"

	"github.com/hessonite/kv/internal/testdir"
)

func TestMain(m *testing.M) {
	testdir.InMemory()
	m.Run()
}
