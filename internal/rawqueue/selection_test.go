package rawqueue

import (
	"encoding/json"
	"math"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/table/keypart"
)

func laneFor(part any) Lane { return Lane(keypart.Tag(string(keypart.Append(nil, part)))) }

func deadJob(lane any, value any, errs ...string) Job {
	marks := ""
	if lane != nil {
		marks = markNew + laneFor(lane).inID()
	}
	j := Job{QueueKey: deadKey(newID(time.Now(), time.Now(), 0, marks))}
	j.Data, _ = json.Marshal(value)
	for _, text := range errs {
		j.noteError(text, 1, false, time.Now())
	}
	return j
}

func TestSearch(t *testing.T) {
	to := func(address string) Job { return deadJob(nil, map[string]string{"To": address}) }
	long := "GET https://example.com/" + strings.Repeat("x", 300) + ": timeout"
	const ann = "ann@example.com"
	for _, c := range []struct {
		job       Job
		text, hit string
		want      Match
	}{
		{to(ann), " ANN@example.com ", ann, ExactMatch},
		{to("Ann Lee <ann@example.com>"), ann, ann, ExactMatch},
		{to("joann@example.com, write to ann@example.com."), ann, ann, ExactMatch},
		{to("joann@example.com"), ann, ann, PartialMatch},
		{to("jo.ann@example.com"), ann, ann, PartialMatch},
		{to("ann@example.com.au"), ann, ann, PartialMatch},
		{to("jo&ann@example.com"), ann, ann, PartialMatch},
		{to("/find?id=7&to=ann@example.com&all"), ann, ann, ExactMatch},
		{to("ΟΔΟΣ"), "οδος", "ΟΔΟΣ", ExactMatch},
		{to("bob@example.com"), ann, "", NoMatch},
		{to(ann), `"To": "ann@example.com"`, `"To":"ann@example.com"`, ExactMatch},
		{to("Ann <a@b.c>"), `"Ann <a@b.c>"`, `"Ann <a@b.c>"`, ExactMatch},
		{to("Q&A"), `Q\u0026A`, "Q&A", ExactMatch},
		{to(`C:\new "x"`), `C:\new`, `C:\new`, ExactMatch},
		{to(`C:\new "x"`), `C:\\new \"x\"`, `C:\new "x"`, ExactMatch},
		{to("İ Rene\u0301e"), "Renée", "Renée", ExactMatch},
		{to("a\u200fb"), "ab", "a\u200fb", ExactMatch},
		{to("x"), "…", "", NoMatch},
		{deadJob("Müller & Söhne GmbH", 1), "Müller & Söhne", "Müller & Söhne", PartialMatch},
		{deadJob(" acme ", 1), "acme", "acme", ExactMatch},
		{deadJob("acme-eu", 1), "acme", "acme", PartialMatch},
		{deadJob(nil, 4711), "471", "471", PartialMatch},
		{deadJob(nil, 1, long), long[:40] + "…", long[:40], PartialMatch},
		{deadJob(nil, 1, long), "GET https:…x: timeout", long, PartialMatch},
		{deadJob(nil, 1, "failed:\n550 no"), "failed: 550 no", "failed:\n550 no", ExactMatch},
		{deadJob(nil, 1, "first", "second"), "first", "first", ExactMatch},
	} {
		s := Named("q").Select(Filter{Text: c.text})
		hit := s.Hit(c.job)
		if got := hit.Text[hit.From:hit.To]; s.Match(c.job) != c.want || got != c.hit {
			t.Errorf("%q in %s: got %d at %q, want %d at %q", c.text, c.job.encode(),
				s.Match(c.job), got, c.want, c.hit)
		}
		exactly := Named("q").Select(Filter{Text: c.text, TextMode: Exactly})
		if (exactly.Match(c.job) != NoMatch) != (c.want == ExactMatch) {
			t.Errorf("%q in %s: got the wrong exact matches", c.text, c.job.encode())
		}
	}
}

func TestEachLaneIsSelectedByItsName(t *testing.T) {
	parts := []any{"acme", "acme-eu", "", "a}b{ |\xff", int64(-7), uint64(math.MaxUint64), 0.5, true,
		false, [16]byte{1, 2}, time.Date(2027, 1, 4, 1, 2, 3, 4, time.UTC)}
	for i, part := range parts {
		f := Filter{LaneName: laneFor(part).Name()}
		for k, other := range append(parts, nil) {
			if got := Named("q").Select(f).Match(deadJob(other, 1)) != NoMatch; got != (i == k) {
				t.Errorf("the lane %q selects a job of %v: %t", f.LaneName, other, got)
			}
		}
		if !slices.IsSorted(f.Kinds()) {
			t.Errorf("got the kinds %q", f.Kinds())
		}
	}
}

func TestErrorGroups(t *testing.T) {
	const stack = "\ngoroutine 7 [running]:\nmain.f(0xc000)"
	if ErrorGroup("panic: x"+stack) != ErrorGroup("panic: x"+stack+"1") ||
		ErrorGroup("\r\na  b") != ErrorGroup("a b") ||
		ErrorGroup("failed:\n550") == ErrorGroup("failed:\n503") {
		t.Error("want one group for each cause")
	}
}

func FuzzFilter(f *testing.F) {
	f.Add("tab=waiting&failing=1&lane=7&find=a%E2%80%A6%FF&match=exact", `{"a":"İ\u0026"}`)
	f.Add("tab=failing&error=0123456789abcdef&find=%5C", "a\\ \xff")
	f.Fuzz(func(t *testing.T, query, text string) {
		values, _ := url.ParseQuery(query)
		filter, err := ParseFilter(values)
		if err != nil {
			return
		}
		if back, err := ParseFilter(filter.Query()); back != filter || err != nil {
			t.Fatalf("got %+v and %v back of %+v", back, err, filter)
		}
		j := deadJob(nil, 0, text)
		j.Data = []byte(text)
		hit := Named("q").Select(filter).Hit(j)
		_ = hit.Text[hit.From:hit.To]
	})
}
