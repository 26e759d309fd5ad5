//go:build heavy

package kv_test

import (
	"bytes"
	"errors"
	"log/slog"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/replica"
)

func withoutTime(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

func TestSlogLogger(t *testing.T) {
	var b bytes.Buffer
	l := kv.SlogLogger(slog.New(slog.NewTextHandler(&b, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: withoutTime})))
	l.Info("hello", "n", 1)
	l.Named("node").With("id", "n1").Named("sync").Warn("slow", "left", 2)
	l.Trace("not seen")
	l.Debug("seen")
	l.Error("bad", "error", errors.New("x"))
	l.Log(hclog.Off, "never")
	l.StandardLogger(nil).Print("by package log")
	want := `level=INFO msg=hello n=1
level=WARN msg=slow logger=node.sync id=n1 left=2
level=DEBUG msg=seen
level=ERROR msg=bad error=x
level=INFO msg="by package log"
`
	if b.String() != want {
		t.Errorf("got\n%swant\n%s", b.String(), want)
	}
	if l.IsTrace() || !l.IsDebug() || !l.IsInfo() || !l.IsWarn() || !l.IsError() || l.GetLevel() != hclog.Debug {
		t.Errorf("level %v", l.GetLevel())
	}
	if n := l.Named("a").Named("b"); n.Name() != "a.b" || n.ResetNamed("c").Name() != "c" {
		t.Errorf("name %q", n.Name())
	}
	if got := l.With("k", 1).With("j", 2).ImpliedArgs(); len(got) != 4 {
		t.Errorf("implied: %v", got)
	}
	l.SetLevel(hclog.Error)
	if !l.IsDebug() {
		t.Error("the handler decides the level")
	}
}

// hclog's own loggers understand these values, so libraries pass them to any logger. A value that
// has a text is shown by it, in JSON too.
func TestSlogLoggerValues(t *testing.T) {
	var b bytes.Buffer
	l := kv.SlogLogger(slog.New(slog.NewJSONHandler(&b, &slog.HandlerOptions{ReplaceAttr: withoutTime})))
	var nobody *url.URL
	for want, args := range map[string][]any{
		`"at":"5 of 7"`:                   {"at", hclog.Fmt("%d of %d", 5, 7)},
		`"a":"0x1f","b":"017","c":"0b11"`: {"a", hclog.Hex(31), "b", hclog.Octal(15), "c", hclog.Binary(3)},
		`"q":"a \"b\""`:                   {"q", hclog.Quote(`a "b"`)},
		`"state":"Following","error":"x"`: {"state", replica.Following, "error", errors.New("x")},
		`"all":["Stale","Primary"]`:       {"all", []replica.State{replica.Stale, replica.Primary}},
		`"took":1000000,"n":3,"s":["a"]`:  {"took", time.Millisecond, "n", 3, "s", []string{"a"}},
		`"EXTRA_VALUE_AT_END":"k"`:        {"k"},
		`"nobody":"<nil>"`:                {"nobody", nobody},
		`"Stale":1`:                       {replica.Stale, 1},
	} {
		for how, log := range map[string]func(){"Info": func() { l.Info("m", args...) }, "With": func() { l.With(args...).Info("m") }} {
			b.Reset()
			log()
			if got := strings.TrimSpace(b.String()); got != `{"level":"INFO","msg":"m",`+want+`}` {
				t.Errorf("%s: %s, want %s", how, got, want)
			}
		}
	}
}

func TestSlogLoggerWithReplaces(t *testing.T) {
	var b bytes.Buffer
	l := kv.SlogLogger(slog.New(slog.NewTextHandler(&b, &slog.HandlerOptions{ReplaceAttr: withoutTime})))
	l.With("id", 1, "a", 1).Named("x").With("id", 2).ResetNamed("y").Info("m")
	if want := "level=INFO msg=m logger=y a=1 id=2\n"; b.String() != want {
		t.Errorf("got %swant %s", b.String(), want)
	}
}

// With AddSource a line names the file that logged it, not that of the adapter.
func TestSlogLoggerSource(t *testing.T) {
	var b bytes.Buffer
	l := kv.SlogLogger(slog.New(slog.NewTextHandler(&b, &slog.HandlerOptions{AddSource: true})))
	l.Info("m")
	l.Log(hclog.Warn, "m")
	if n := strings.Count(b.String(), "slog_test.go:"); n != 2 {
		t.Errorf("%d lines of 2 name this file:\n%s", n, b.String())
	}
}

func TestSlogLoggerStandardLogger(t *testing.T) {
	var b bytes.Buffer
	l := kv.SlogLogger(slog.New(slog.NewTextHandler(&b, &slog.HandlerOptions{ReplaceAttr: withoutTime})))
	for _, o := range []hclog.StandardLoggerOptions{
		{}, {InferLevels: true}, {InferLevels: true, InferLevelsWithTimestamp: true}, {ForceLevel: hclog.Error},
	} {
		l.StandardLogger(&o).Print("[WARN] slow")
		if o.InferLevelsWithTimestamp {
			l.StandardLogger(&o).Print("2026/01/02 03:04:05 [ERR] bad")
		}
	}
	want := `level=INFO msg="[WARN] slow"
level=WARN msg=slow
level=WARN msg=slow
level=ERROR msg=bad
level=ERROR msg=slow
`
	if b.String() != want {
		t.Errorf("got\n%swant\n%s", b.String(), want)
	}
}
