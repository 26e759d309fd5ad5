package rawqueue

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

// story stores a history, and describes what is read back.
func story(h History) (lines []string) {
	e, _ := Decode(Entry{History: h}.encode())
	for _, s := range e.Setbacks() {
		lines = append(lines, fmt.Sprintf("%d x%d %s %v", s.Try, s.Times, s.Error, s.Died))
	}
	return append(lines, fmt.Sprintf("%d failed, %d retries", e.AllFailed(), e.Revivals()))
}

func TestAJobKeepsItsStoryThroughARetry(t *testing.T) {
	var h History
	now := time.Unix(1e9, 0)
	h.noteError("a", 1, false, now)
	h.noteError("b\r\nc", 1, false, now)
	h.noteError("b\nc", 1, true, now)
	h.revive(now)
	h.noteError("b\nc", 1, false, now)
	want := []string{"1 x1 a false", "3 x2 b\nc true", "4 x1 b\nc false", "4 failed, 1 retries"}
	if got := story(h); !slices.Equal(got, want) || h.Failed != 1 {
		t.Errorf("got %q and %d tries since the retry, want %q", got, h.Failed, want)
	}
}

func TestTheStoryOfAJobOfV06GoesOn(t *testing.T) {
	e, _ := Decode([]byte(`1 {"error":"a"} 0`)) // it was dead, and is retried
	e.noteError("b", 1, false, time.Unix(1e9, 0))
	want := []string{"0 x0 a true", "1 x1 b false", "1 failed, 1 retries"}
	if got := story(e.History); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLongErrorsAreBoundedAndKeepBothEnds(t *testing.T) {
	var h History
	for i := range 100 {
		h.noteError(fmt.Sprint(i, strings.Repeat("é", 3000), " cause"), 1, false, time.Unix(1e9, 0))
	}
	all := h.Setbacks()
	if size := len(Entry{History: h}.encode()); len(all) != maxSetbacks || size > 5<<10 {
		t.Fatalf("got %d errors in %d bytes", len(all), size)
	}
	for _, s := range all {
		if !strings.HasPrefix(s.Error, fmt.Sprint(s.Try-1)) || !strings.HasSuffix(s.Error, "é cause") ||
			!strings.Contains(s.Error, cutMark) || !utf8.ValidString(s.Error) {
			t.Errorf("try %d has the error %q", s.Try, s.Error)
		}
	}
}
