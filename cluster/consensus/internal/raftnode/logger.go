package raftnode

import (
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
)

// logger filters what Raft writes to the user's logger. Raft logs each failed try at ERROR for as
// long as a voter is away. logger lowers that to DEBUG, because package consensus logs once that
// a voter is missing, and once that it is back. Messages that are not known to be ordinary keep
// their level. Each of them is logged at most once a minute, with the number of repetitions that
// were left out.
type logger struct {
	hclog.Logger
	limiter *limiter // shared by all loggers that derive from this one
}

// limiter limits how often each message is logged.
type limiter struct {
	mu   sync.Mutex
	last map[string]*line
}

type line struct {
	at   time.Time
	more int // repetitions left out since
}

// repeatAfter is how long a message of Raft's is not repeated.
const repeatAfter = time.Minute

func newLogger(to hclog.Logger) hclog.Logger {
	return logger{to.Named("raft"), &limiter{last: map[string]*line{}}}
}

// ordinary lists how messages at WARN and ERROR begin that are normal during an election, and while
// a voter is away, stops or catches up.
var ordinary = []string{
	"failed to appendEntries to", "failed to heartbeat to", "failed to contact",
	"failed to make requestVote RPC", "failed to start pipeline replication to",
	"failed to pipeline appendEntries", "failed to decode incoming command",
	"failed to flush response",
	"appendEntries rejected, sending older logs", "failed to get previous log",
	"previous log term mis-match", "clearing log suffix",
	"heartbeat timeout reached", "Election timeout reached", "no known peers",
	"not part of stable configuration",
	"rejecting vote request", "rejecting pre-vote request", "duplicate requestVote from",
	"new leader elected", "peer has newer term",
	"failed to get log", // a snapshot has replaced the entry, and the leader sends that
}

func isOrdinary(msg string) bool {
	for _, o := range ordinary {
		if strings.HasPrefix(msg, o) {
			return true
		}
	}
	return false
}

// reworded replaces messages of Raft's by words for readers who do not know Raft.
var reworded = map[string]struct {
	level hclog.Level
	text  string
}{
	"entering leader state": {hclog.Info, "this voter leads the voters now"},
	// This is ordinary when all hosts stop. Otherwise the primaries warn of their leases.
	"failed to contact quorum of nodes, stepping down": {hclog.Info,
		"this voter reaches no majority of the voters and no longer leads them; " +
			"nothing is decided without a majority: start the missing voters"},
}

// Log implements hclog.Logger.
func (l logger) Log(level hclog.Level, msg string, args ...any) {
	if o, ok := reworded[msg]; ok {
		l.Logger.Debug(msg, args...)
		l.Logger.Log(o.level, o.text)
		return
	}
	if level <= hclog.Info || isOrdinary(msg) {
		l.Logger.Log(min(level, hclog.Debug), msg, args...)
		return
	}
	more, ok := l.limiter.allow(msg, time.Now())
	if !ok {
		l.Logger.Debug(msg, args...)
		return
	}
	if more > 0 {
		args = append(args[:len(args):len(args)], "left_out", more)
	}
	l.Logger.Log(level, msg, args...)
}

// LogRefusals returns a function that logs why a voter was not let in. Such a voter tries again for
// as long as it runs, so the message appears at most once a minute. A connection that ended before
// its first frame does not count as refused.
func LogRefusals(log hclog.Logger) func(peer cluster.NodeID, err error) {
	limit := &limiter{last: map[string]*line{}}
	return func(peer cluster.NodeID, err error) {
		refused := errors.Is(err, wire.ErrOtherCluster) ||
			errors.Is(err, cluster.ErrFeatureLevel) || errors.Is(err, wire.ErrProtocol)
		if !refused {
			log.Debug("a voter's connection ended before it began", "peer", peer, "error", err)
		} else if more, ok := limit.allow(string(peer), time.Now()); ok {
			log.Warn("a voter was refused", "peer", peer, "error", err, "left_out", more)
		}
	}
}

// allow reports whether a message is due, and how many repetitions were left out before it.
func (s *limiter) allow(msg string, now time.Time) (more int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.last[msg]
	if l == nil {
		l = &line{}
		s.last[msg] = l
	}
	if !l.at.IsZero() && now.Sub(l.at) < repeatAfter {
		l.more++
		return 0, false
	}
	more = l.more
	l.at = now
	l.more = 0
	return more, true
}

// Trace implements hclog.Logger, as do the following methods.
func (l logger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }
func (l logger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }
func (l logger) Info(msg string, args ...any)  { l.Log(hclog.Info, msg, args...) }
func (l logger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l logger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l logger) With(args ...any) hclog.Logger  { return logger{l.Logger.With(args...), l.limiter} }
func (l logger) Named(name string) hclog.Logger { return logger{l.Logger.Named(name), l.limiter} }
func (l logger) ResetNamed(name string) hclog.Logger {
	return logger{l.Logger.ResetNamed(name), l.limiter}
}
