//go:build heavy

package kv_test

import (
	"bytes"
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/replica"
)

// Whatever characters an ID has, in Info it stays within its line and its field, and can be read
// back.
func TestInfoKeepsIDsApart(t *testing.T) {
	for _, id := range []string{"n1", "שרת", "rack 7", "a,state=online,offset=9", "n1\r\nmaster_link_status:up", "100%", "\x1b[2J"} {
		leads := kv.Status{Role: replica.RolePrimary, State: replica.Primary, Replicas: []kv.ReplicaStatus{{ID: id, Linked: true}}}
		follows := kv.Status{Role: replica.RoleReplica, State: replica.Stale, Primary: id}
		for name, s := range map[string]kv.Status{"slave0": leads, "master_id": follows} {
			plain := s
			plain.Primary, plain.Replicas = "n1", nil
			if name == "slave0" {
				plain.Replicas = []kv.ReplicaStatus{{ID: "n1", Linked: true}}
			}
			if got, want := strings.Count(s.Info(), "\n"), strings.Count(plain.Info(), "\n"); got != want {
				t.Errorf("%q: %d lines, not %d", id, got, want)
			}
			_, value, _ := strings.Cut(s.Info(), "\r\n"+name+":")
			value, _, _ = strings.Cut(value, "\r\n")
			first, _, _ := strings.Cut(value, ",")
			if got, err := url.PathUnescape(strings.TrimPrefix(first, "id=")); err != nil || got != id {
				t.Errorf("%q: %s is %q", id, name, value)
			}
		}
	}
}

// A log in JSON shows states as words, as the text log does.
func TestJSONLogHasWords(t *testing.T) {
	var log bytes.Buffer
	n, err := kv.Open(t.Context(), kv.Options{Logger: hclog.New(&hclog.LoggerOptions{Output: &log, JSONFormat: true, Level: hclog.Debug})})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	found := 0
	for d := json.NewDecoder(&log); d.More(); {
		var line map[string]any
		if err := d.Decode(&line); err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"from", "event", "to", "phase"} {
			value, ok := line[key]
			if _, word := value.(string); ok && !word {
				t.Errorf("%s is %v in %v", key, value, line)
			} else if ok {
				found++
			}
		}
	}
	if found < 6 {
		t.Errorf("only %d states in the log, want at least 6", found)
	}
}
