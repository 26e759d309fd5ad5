package guard

import (
	"fmt"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// Logger passes Badger's messages on, at a lower level than Badger gives them: what matters to the
// operator is also an error of the engine.
type Logger struct {
	hclog.Logger
	Stalls  *Stalls
	Monitor *Monitor
}

func (l Logger) format(f string, args []any) string {
	return strings.TrimSpace(fmt.Sprintf(f, args...))
}

// Errorf implements Badger's Logger.
func (l Logger) Errorf(f string, args ...any) {
	l.Monitor.observe(f, args)
	text := l.format(f, args)
	l.Warn(text)
	l.Stalls.inspect(text)
}

// Warningf implements Badger's Logger.
func (l Logger) Warningf(f string, args ...any) {
	if strings.HasPrefix(f, "%s might be too small") || strings.HasPrefix(f, "Cache life") {
		l.Infof(f, args...) // it says so each minute, of caches that the operator cannot set
		return
	}
	l.Monitor.observe(f, args)
	l.Info(l.format(f, args))
}

// Infof implements Badger's Logger.
func (l Logger) Infof(f string, args ...any) {
	l.Monitor.observe(f, args)
	if l.IsTrace() {
		l.Trace(l.format(f, args))
	}
}

// Debugf implements Badger's Logger.
func (l Logger) Debugf(f string, args ...any) {
	if f == MsgAdded && l.Stalls != nil {
		l.Stalls.Steps.Add(1)
	}
	l.Monitor.observe(f, args)
	if l.IsTrace() {
		l.Trace(l.format(f, args))
	}
}
