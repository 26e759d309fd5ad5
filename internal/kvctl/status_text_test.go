package kvctl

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

func TestStatusShowsTransactions(t *testing.T) {
	for _, none := range []*kvhttp.TransactionReport{nil, {OldestIntentHome: -1}} {
		text := statusText(kvhttp.ClusterReport{Transactions: none})
		if strings.Contains(text, "Transactions") {
			t.Errorf("a cluster without transactions:\n%s", text)
		}
	}
	for want, r := range map[string]kvhttp.TransactionReport{
		"\nTransactions: calls 9, conflicts 2, retries 3, intents 0\n": {
			Calls: 9, Conflicts: 2, Retries: 3, OldestIntentHome: -1},
		"intents 4\n  The oldest intent is 1.5s old. Its home is slot 77.\n": {
			Intents: 4, OldestIntentSeconds: 1.5, OldestIntentHome: 77},
	} {
		text := statusText(kvhttp.ClusterReport{Transactions: &r})
		if !strings.HasSuffix(text, want) {
			t.Errorf("%q is not the end of\n%s", want, text)
		}
	}
}
