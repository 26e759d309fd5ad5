package kv

import (
	"context"
	"encoding"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"log/slog"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
)

// SlogLogger returns a logger for Options.Logger that writes to l. The logger's name becomes the
// attribute "logger". hclog's Trace becomes a level below slog.LevelDebug. States and similar
// values are written as words, in JSON too. hclog.Fmt and hclog's other value types are supported.
func SlogLogger(l *slog.Logger) hclog.Logger { return &slogLogger{base: l, l: l} }

type slogLogger struct {
	base *slog.Logger // as passed to SlogLogger
	l    *slog.Logger // with name and args
	name string
	args []any // pairs; no key occurs twice
}

const levelTrace = slog.LevelDebug - 4

var slogLevels = [...]struct {
	slog slog.Level
	h    hclog.Level
}{{levelTrace, hclog.Trace}, {slog.LevelDebug, hclog.Debug}, {slog.LevelInfo, hclog.Info}, {slog.LevelWarn, hclog.Warn}, {slog.LevelError, hclog.Error}}

// log writes a line. Its source is the caller of the method that calls log.
func (s *slogLogger) log(to slog.Level, msg string, args []any) {
	ctx := context.Background()
	if !s.l.Enabled(ctx, to) {
		return
	}
	var pc [1]uintptr
	runtime.Callers(3, pc[:]) // skip Callers, log and its caller
	r := slog.NewRecord(time.Now(), to, msg, pc[0])
	r.AddAttrs(slogAttrs(args)...)
	_ = s.l.Handler().Handle(ctx, r) // slog ignores this error too: nothing could report it
}

func (s *slogLogger) Log(level hclog.Level, msg string, args ...any) {
	if level == hclog.Off {
		return
	}
	to := slog.LevelInfo
	for _, l := range slogLevels {
		if l.h == level {
			to = l.slog
		}
	}
	s.log(to, msg, args)
}

func (s *slogLogger) Trace(msg string, args ...any) { s.log(levelTrace, msg, args) }
func (s *slogLogger) Debug(msg string, args ...any) { s.log(slog.LevelDebug, msg, args) }
func (s *slogLogger) Info(msg string, args ...any)  { s.log(slog.LevelInfo, msg, args) }
func (s *slogLogger) Warn(msg string, args ...any)  { s.log(slog.LevelWarn, msg, args) }
func (s *slogLogger) Error(msg string, args ...any) { s.log(slog.LevelError, msg, args) }

func (s *slogLogger) enabled(l slog.Level) bool { return s.l.Enabled(context.Background(), l) }

func (s *slogLogger) IsTrace() bool { return s.enabled(levelTrace) }
func (s *slogLogger) IsDebug() bool { return s.enabled(slog.LevelDebug) }
func (s *slogLogger) IsInfo() bool  { return s.enabled(slog.LevelInfo) }
func (s *slogLogger) IsWarn() bool  { return s.enabled(slog.LevelWarn) }
func (s *slogLogger) IsError() bool { return s.enabled(slog.LevelError) }

func (s *slogLogger) ImpliedArgs() []any { return s.args }

// With replaces values that have the same key.
func (s *slogLogger) With(args ...any) hclog.Logger { return s.with(s.name, join(s.args, args)) }

func (s *slogLogger) with(name string, args []any) *slogLogger {
	l := s.base
	if name != "" {
		l = l.With("logger", name)
	}
	if len(args) > 0 {
		l = slog.New(l.Handler().WithAttrs(slogAttrs(args)))
	}
	return &slogLogger{base: s.base, l: l, name: name, args: args}
}

func (s *slogLogger) Name() string { return s.name }

func (s *slogLogger) Named(name string) hclog.Logger {
	if s.name != "" {
		name = s.name + "." + name
	}
	return s.ResetNamed(name)
}

func (s *slogLogger) ResetNamed(name string) hclog.Logger { return s.with(name, s.args) }

// SetLevel does nothing: the handler of the slog.Logger decides.
func (s *slogLogger) SetLevel(hclog.Level) {}

func (s *slogLogger) GetLevel() hclog.Level {
	for _, l := range slogLevels {
		if s.enabled(l.slog) {
			return l.h
		}
	}
	return hclog.Off
}

func (s *slogLogger) StandardLogger(o *hclog.StandardLoggerOptions) *log.Logger {
	return log.New(s.StandardWriter(o), "", 0)
}

func (s *slogLogger) StandardWriter(o *hclog.StandardLoggerOptions) io.Writer {
	if o == nil {
		o = &hclog.StandardLoggerOptions{}
	}
	return &slogWriter{to: s, o: *o}
}

var _ hclog.Logger = (*slogLogger)(nil)

// pairs completes a list of keys and values as hclog does. If a key or a value was forgotten, the
// log still shows what was passed.
func pairs(args []any) []any {
	if len(args)%2 == 0 {
		return args
	}
	last := args[len(args)-1]
	key := any(hclog.MissingKey)
	if _, ok := last.(hclog.CapturedStacktrace); ok {
		key = "stacktrace"
	}
	return append(args[:len(args)-1:len(args)-1], key, last)
}

// join appends pairs to others. If a key occurs twice, the later value counts.
func join(old, more []any) []any {
	more = pairs(more)
	out := make([]any, 0, len(old)+len(more))
	for i := 0; i < len(old); i += 2 {
		if !hasKey(more, old[i]) {
			out = append(out, old[i], old[i+1])
		}
	}
	return append(out, more...)
}

func hasKey(args []any, key any) bool {
	for i := 0; i < len(args); i += 2 {
		if fmt.Sprint(args[i]) == fmt.Sprint(key) {
			return true
		}
	}
	return false
}

func slogAttrs(args []any) []slog.Attr {
	args = pairs(args)
	out := make([]slog.Attr, 0, len(args)/2)
	for i := 0; i < len(args); i += 2 {
		key, ok := args[i].(string)
		if !ok {
			key = fmt.Sprint(args[i])
		}
		out = append(out, slog.Attr{Key: key, Value: slogValue(args[i+1])})
	}
	return out
}

// slogValue converts a value for slog. hclog's value types get the text that hclog's loggers give
// them. So does any value that has a String method but no JSON form of its own: a state would be a
// number there otherwise.
func slogValue(v any) slog.Value {
	switch v := v.(type) {
	case hclog.Format:
		if len(v) > 0 {
			return slog.StringValue(fmt.Sprintf(fmt.Sprint(v[0]), v[1:]...))
		}
	case hclog.Hex:
		return slog.StringValue("0x" + strconv.FormatUint(uint64(v), 16))
	case hclog.Octal:
		return slog.StringValue("0" + strconv.FormatUint(uint64(v), 8))
	case hclog.Binary:
		return slog.StringValue("0b" + strconv.FormatUint(uint64(v), 2))
	case hclog.Quote: // the handler quotes
		return slog.StringValue(string(v))
	case hclog.CapturedStacktrace:
		return slog.StringValue(string(v))
	case slog.LogValuer, json.Marshaler, encoding.TextMarshaler, time.Duration, error:
	case fmt.Stringer:
		return slog.StringValue(fmt.Sprint(v)) // survives a nil pointer, which v.String() may not
	default:
		if r := reflect.ValueOf(v); r.Kind() == reflect.Slice && r.Type().Elem().Implements(stringer) {
			texts := make([]string, r.Len())
			for i := range texts {
				texts[i] = fmt.Sprint(r.Index(i).Interface())
			}
			return slog.AnyValue(texts)
		}
	}
	return slog.AnyValue(v)
}

var stringer = reflect.TypeFor[fmt.Stringer]()

// slogWriter receives the lines of a log.Logger. A line may begin with a level. The options say
// whether that level counts.
type slogWriter struct {
	to *slogLogger
	o  hclog.StandardLoggerOptions
}

var linePrefixes = [...]struct {
	text  string
	level slog.Level
}{
	{"[TRACE]", levelTrace}, {"[DEBUG]", slog.LevelDebug}, {"[INFO]", slog.LevelInfo}, {"[WARN]", slog.LevelWarn}, {"[ERROR]", slog.LevelError},
	{"[ERR]", slog.LevelError},
}

func (w *slogWriter) Write(b []byte) (int, error) {
	line := strings.TrimRight(string(b), " \t\r\n")
	level := slog.LevelInfo
	forced := w.o.ForceLevel != hclog.NoLevel
	if forced || w.o.InferLevels {
		if w.o.InferLevelsWithTimestamp && !forced {
			line = strings.TrimLeft(line, "0123456789:/.+-TZ \t")
		}
		for _, p := range linePrefixes {
			if rest, ok := strings.CutPrefix(line, p.text); ok {
				level, line = p.level, strings.TrimSpace(rest)
				break
			}
		}
	}
	if forced {
		w.to.Log(w.o.ForceLevel, line)
	} else {
		w.to.log(level, line, nil)
	}
	return len(b), nil
}
