package main

import (
	"strings"
	"testing"

	"github.com/hessonite/kv/kvhttp"
)

func TestStatusShowsKeyIndexes(t *testing.T) {
	for state, shown := range map[string]bool{
		"": false, "none": false, "building": true, "ready": true,
	} {
		nodes := []kvhttp.ClusterNode{{ID: "a", Index: state}}
		text := statusText(kvhttp.ClusterReport{Nodes: nodes})
		if strings.Contains(text, "INDEX") != shown || shown && !strings.Contains(text, state) {
			t.Errorf("an index in state %q:\n%s", state, text)
		}
	}
}
