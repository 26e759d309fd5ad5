package deploymodel

import (
	"fmt"
	"testing"
)

func TestExpiry(t *testing.T) {
	// In these stories a tool has the very declaration of the release before Expires, so two
	// promises conflict.
	limits := map[string][]string{
		"added":                 {"expires despite a nightly tool"},
		"added without a raise": {"saved"},
	}
	allHosts := []int{1}
	if exploresAll() {
		allHosts = []int{1, 2}
	}
	for name, policies := range Retentions() {
		if len(policies) > 4 && !exploresAll() {
			continue
		}
		for _, hosts := range allHosts {
			expect(t, fmt.Sprintf("%s with %d hosts", name, hosts), newExpiryWorld(policies, hosts),
				limits[name]...)
		}
	}
}
