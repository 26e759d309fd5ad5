package keypart

import (
	"strings"
	"testing"
	"time"
)

func FuzzATimeHasTheLayoutThatParseReads(f *testing.F) {
	f.Add(int64(0), int64(0))
	f.Add(int64(1_798_761_599), int64(999_999_999))
	f.Add(int64(-70_000_000_000), int64(10_203))
	f.Fuzz(func(t *testing.T, seconds, nanoseconds int64) {
		type named time.Time
		at := time.Unix(seconds, nanoseconds).In(time.FixedZone("", 5400))
		got, want := string(Append(nil, at)), at.UTC().Format(timeOfYear)+"#"
		if !strings.HasSuffix(got, want) || got != string(Append(nil, named(at))) {
			t.Errorf("got %q, want the end %q, also for a named type", got, want)
		}
	})
}
