//go:build heavy

package badger

import (
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestSuiteWithOtherCaches(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, size := range []string{"tiny", "off"} {
		t.Run(size, func(t *testing.T) { runSuite(t, size, Hooks{}) })
	}
}
