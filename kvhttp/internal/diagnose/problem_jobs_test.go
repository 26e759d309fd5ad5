package diagnose

import (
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
