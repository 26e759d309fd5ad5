package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/examples/redisserver/internal/peers"
)

// awaitStatus runs "redisserver status" until it ends with a status, and shows a text.
func awaitStatus(t *testing.T, addr string, status int, text string, flags ...string) string {
	t.Helper()
	tick := time.Tick(askEvery)
	for deadline := time.Now().Add(time.Minute); ; <-tick {
		var out, errs strings.Builder
		got := run(t.Context(), append([]string{"status", "-addr", addr}, flags...), &out, &errs)
		if got == status && strings.Contains(out.String(), text) {
			fitsTerminal(t, out.String())
			return out.String()
		}
		if time.Now().After(deadline) {
			t.Fatalf("status %d, want %d and %q:\n%s%s", got, status, text, &out, &errs)
		}
	}
}

func fitsTerminal(t *testing.T, text string) {
	t.Helper()
	for _, l := range strings.Split(text, "\n") {
		if strings.ContainsFunc(l, func(r rune) bool { return !unicode.IsPrint(r) }) ||
			len([]rune(l)) > 80 && !strings.HasPrefix(l, "    ") {
			t.Errorf("not fit for a terminal: %q", l)
		}
	}
}

// The view of a cluster shows nodes, roles, and the bar of a sync.
func TestWatch(t *testing.T) {
	n1, n2 := pair(t, "-sync-rate", "100000")
	matches(t, awaitStatus(t, n2.addr, 0, "following"), "16384 of 16384 slots", "2 nodes",
		"leader n1", "replica of n1", n2.addr, "0-16383")
	n2.stop()
	matches(t, awaitStatus(t, n1.addr, 0, "DOWN"), "cluster WARN", "\n! .*n2")
	fill(t, n1.addr, 5000)
	n3 := start(t, "-id", "n3", "-join", n1.peer)
	expect(t, n3.addr, okReply, "cluster", "replicate", "n1")
	matches(t, awaitStatus(t, n3.addr, 0, "\nn3  sync "), "joining", "%")
	awaitStatus(t, start(t).addr, 0, "stands alone")
}

// A primary that answers, but has lost its voters and so its lease, serves nothing.
func TestStatusTellsTheTruth(t *testing.T) {
	t.Parallel()
	voter := start(t, "-id", "voter", "-bootstrap")
	primary := start(t, "-id", strings.Repeat("n", 40), "-join", voter.peer)
	other := start(t, "-id", "other", "-join", voter.peer)
	awaitStatus(t, other.addr, 1, "cluster FAIL, 0 of 16384")
	expect(t, primary.addr, okReply, "cluster", "addslotsrange", "0", "16383")
	awaitStatus(t, other.addr, 0, "16384 of 16384")
	voter.stop()
	awaitStatus(t, other.addr, 1, "cluster FAIL, 0 of 16384")
}

func TestAdminNeedsItsToken(t *testing.T) {
	const token = "0123456789abcdef0123456789abcdef"
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(token+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("REDISSERVER_ADMIN_TOKEN", "")
	closed := start(t, "-http", "127.0.0.1:0")
	open := start(t, "-http", "127.0.0.1:0", "-admin-token-file", file)
	for _, s := range []*running{closed, open} {
		for _, given := range []string{"", "wrong", token} {
			req, _ := http.NewRequest("GET", "http://"+s.web+"/admin/v1/status", nil)
			req.Header.Set("Authorization", "Bearer "+given)
			r, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			r.Body.Close()
			if want := s == open && given == token; want != (r.StatusCode == http.StatusOK) {
				t.Errorf("token %q: %s, want access: %v", given, r.Status, want)
			}
		}
	}
}

// kvctl may leave a server that has joined as the only voter. It then starts with its usual flags.
func TestLastVoterStartsAgain(t *testing.T) {
	s := &server{cfg: config{voter: true, dir: t.TempDir()}, log: hclog.NewNullLogger()}
	s.peers = peers.NewDirectory(nil, "", s.log)
	self := consensus.Peer{ID: "n2", Addr: "127.0.0.1:17002"}
	saved, err := json.Marshal([]consensus.Peer{self})
	if err := errors.Join(err, os.Mkdir(filepath.Join(s.cfg.dir, votesDir), 0o700),
		os.WriteFile(filepath.Join(s.cfg.dir, votersFile), saved, 0o600)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // it must not wait for anybody
	if got, err := s.firstVoters(ctx, self); len(got) != 1 || got[0] != self {
		t.Errorf("%v, %v", got, err)
	}
}

func TestTimeFlags(t *testing.T) {
	s := opened(t, "-id", "n1", "-bootstrap", "-dir", t.TempDir(), "-lease", "1500ms",
		"-sync", "2s", "-link-timeout", "20s", "-lag-timeout", "9s", "-voter-heartbeat", "300ms")
	if s.coordinator.Lease() != 1500*time.Millisecond || s.cfg.sync != kv.SyncEvery(2*time.Second) {
		t.Errorf("lease %v, sync %v", s.coordinator.Lease(), s.cfg.sync)
	}
	for _, bad := range []string{"-lease 0", "-sync always", "-sync -1ns -dir x", "-sync often",
		"-link-timeout -1s", "-lag-timeout -1s", "-voter-heartbeat 1ms", "-admin-token-file x"} {
		args := strings.Fields(bad)
		_, err := parseFlags(args, io.Discard)
		if err == nil || !strings.Contains(err.Error(), args[0]) {
			t.Errorf("%s: %v", bad, err)
		}
	}
	_, err := parseFlags([]string{"-lease", "2"}, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "2s") {
		t.Errorf("a time without a unit: %v", err)
	}
}
