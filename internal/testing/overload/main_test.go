//go:build heavy

package overload

import (
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestMain(m *testing.M) {
	testkit.ManyStores()
	m.Run()
}
