//go:build heavy

package diagnose

import (
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/survey"
)

func TestJobsFailOftenOrInNumbers(t *testing.T) {
	for _, tt := range []struct{ jobs, tries, want int }{{99, 2, 0}, {1, 3, 1}, {100, 1, 1}} {
		c := newReportBuilder(survey.Result{})
		c.queues = []rawqueue.Trouble{{Queue: rawqueue.Named("mails"), Tries: tt.tries,
			Stats: rawqueue.Stats{Failing: tt.jobs}}}
		got := 0
		for _, p := range c.build().Problems {
			if p.Kind == "jobs_failing" {
				got++
			}
		}
		if got != tt.want {
			t.Errorf("%d jobs with %d tries: got %d warnings, want %d", tt.jobs, tt.tries, got, tt.want)
		}
	}
}

func TestDeathsAndPanicsAreProblems(t *testing.T) {
	c := newReportBuilder(survey.Result{})
	c.queues = []rawqueue.Trouble{{Queue: rawqueue.Named("mails"), Died: 2, Panicked: 1},
		{Queue: rawqueue.Named("old"), Stats: rawqueue.Stats{Dead: 7}}}
	var got []string
	for _, p := range c.build().Problems {
		if strings.HasPrefix(p.Kind, "jobs_") {
			got = append(got, p.Text)
		}
	}
	slices.Sort(got)
	want := []string{"The handler of the queue mails has panicked for 1 job in the last hour.",
		"The queue mails has 2 dead jobs from the last 24 hours."}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
