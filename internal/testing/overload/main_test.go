package overload

import (
	"testing"

	"github.com/hessonite/kv/internal/testing/testsetup"
)

func TestMain(m *testing.M) {
	testsetup.ManyStores()
	m.Run()
}
