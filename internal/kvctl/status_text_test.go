//go:build heavy

package kvctl

import (
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/kvctl/cluster"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvhttp/report"
)

func TestStatusShowsKeyIndexes(t *testing.T) {
	for state, shown := range map[string]bool{
		"": false, "none": false, "building": true, "ready": true,
	} {
		nodes := []kvhttp.ClusterNode{{ID: "a", Index: state}}
		text := cluster.StatusText(kvhttp.ClusterReport{Nodes: nodes})
		if strings.Contains(text, "INDEX") != shown || (shown && !strings.Contains(text, state)) {
			t.Errorf("an index in state %q:\n%s", state, text)
		}
	}
}

func TestStatusShowsTransactions(t *testing.T) {
	for _, none := range []*report.TransactionReport{nil, {OldestIntentHome: -1}} {
		text := cluster.StatusText(kvhttp.ClusterReport{Transactions: none})
		if strings.Contains(text, "Transactions") {
			t.Errorf("a cluster without transactions:\n%s", text)
		}
	}
	for want, r := range map[string]report.TransactionReport{
		"\nTransactions: calls 9, conflicts 2, retries 3, intents 0\n": {
			Calls: 9, Conflicts: 2, Retries: 3, OldestIntentHome: -1},
		"intents 4\n  The oldest intent is 1.5s old. Its home is slot 77.\n": {
			Intents: 4, OldestIntentSeconds: 1.5, OldestIntentHome: 77},
	} {
		text := cluster.StatusText(kvhttp.ClusterReport{Transactions: &r})
		if !strings.HasSuffix(text, want) {
			t.Errorf("%q is not the end of\n%s", want, text)
		}
	}
}

func TestStatusShowsKeysAndTheOldestMoment(t *testing.T) {
	r := kvhttp.ClusterReport{Nodes: []kvhttp.ClusterNode{{Host: "c", KeyID: "none"}}}
	if text := cluster.StatusText(r); strings.Contains(text, "Encryption") {
		t.Errorf("without any key:\n%s", text)
	}
	for _, host := range []string{"a", "a", "b"} {
		r.Nodes = append(r.Nodes, kvhttp.ClusterNode{Host: host, KeyID: "0123"})
	}
	r.Archive = &report.ArchiveReport{Oldest: new(time.UnixMilli(1500))}
	for _, want := range []string{"0123: a, b\n", "none: c\n", "is 1970-01-01T00:00:01.5Z"} {
		if text := cluster.StatusText(r); !strings.Contains(text, want) {
			t.Errorf("want %q in:\n%s", want, text)
		}
	}
}
