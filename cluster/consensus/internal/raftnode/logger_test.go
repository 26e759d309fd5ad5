package raftnode

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Raft's log is for who looks for a fault in it, but for what nobody else tells.
func TestRaftLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run := func(level hclog.Level) []string {
			var b bytes.Buffer
			l := newLogger(hclog.New(&hclog.LoggerOptions{Output: &b, Level: level,
				DisableTime: true}))
			for range 3 {
				l.Error("failed to heartbeat to", "peer", "n2")
				l.Info("entering follower state")
				l.Error("failed to persist vote", "error", "disk")
			}
			l.Error("failed to get log", "index", 1)
			l.Named("snapshot").Error("failed to persist vote") // one memory for all of them
			time.Sleep(repeatAfter)
			l.With("k", 1).Error("failed to persist vote")
			l.Warn("failed to contact quorum of nodes, stepping down")
			l.Info("entering leader state")
			return strings.Split(strings.TrimSpace(b.String()), "\n")
		}
		want := []string{
			`[ERROR] raft: failed to persist vote: error=disk`,
			`[ERROR] raft: failed to persist vote: k=1 left_out=3`,
			`[INFO]  raft: ` + reworded["failed to contact quorum of nodes, stepping down"].text,
			`[INFO]  raft: this voter leads the voters now`,
		}
		if got := run(hclog.Info); strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Errorf("at INFO:\n%s", strings.Join(got, "\n"))
		}
		if got := run(hclog.Debug); len(got) != 9+1+1+1+2+2 {
			t.Errorf("DEBUG shows %d lines, not all:\n%s", len(got), strings.Join(got, "\n"))
		}
	})
}
