//go:build heavy

package additions

import (
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestAdditionsCommute(t *testing.T) {
	testkit.Slow(t)
	r := search("")
	if t.Log(r); r.Broken != "" {
		t.Fail()
	}
}

func TestPlantedDefects(t *testing.T) {
	testkit.Slow(t)
	for defect, breaks := range map[string]uint8{
		"an addition to text commutes":                    cannotApply,
		"an addition near the limit commutes":             cannotApply,
		"an addition to an expired entry commutes":        otherEntry,
		"an addition that makes an expiring key commutes": otherEntry,
		"expiry passes additions":                         otherEntry,
		"a write passes additions":                        cannotApply,
		"a read passes additions":                         outOfOrder,
		"a read does not look for new additions":          outOfOrder,
		"a read holds off no addition":                    outOfOrder,
		"a read does not queue":                           starved,
	} {
		t.Run(defect, func(t *testing.T) {
			r := search(defect)
			if t.Log(r); r.Broken != rules[breaks] {
				t.Errorf("want: %s", rules[breaks])
			}
		})
	}
}
