//go:build heavy

package kvhttp

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/census"
	"github.com/hessonite/kv/kvhttp/internal/pages"
	"github.com/hessonite/kv/kvhttp/report"
)

func cardsOf(s pages.Service) string {
	w := httptest.NewRecorder()
	pages.NewRenderer().Cluster(w, httptest.NewRequest("GET", "/cluster", nil), s)
	_, cards, _ := strings.Cut(w.Body.String(), `<div class="service">`)
	cards, _, _ = strings.Cut(cards, `id="backup"`)
	return strings.Join(strings.Fields(cards), " ")
}

func TestNoCardIsMissingWithoutAWord(t *testing.T) {
	served := report.ClusterReport{Groups: []report.ClusterGroup{{Keys: 1234, Bytes: 5 << 20}}}
	dead := report.ClusterReport{Slots: report.ClusterSlots{Dead: 1}}
	for want, s := range map[string]pages.Service{
		"1,234 keys":                {Report: served, Figures: census.Figures{At: testTime}},
		"are being counted":         {Report: served, Figures: census.Figures{Pending: true}},
		"could not be counted":      {Report: served, Figures: census.Figures{Failed: true}},
		"while keys are not served": {Report: dead},
	} {
		if got := cardsOf(s); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}

// The figures may be a minute old. The problems above them are of now.
func TestTheCardOfQueuesAgreesWithTheProblems(t *testing.T) {
	trouble := func(name string) rawqueue.Trouble {
		return rawqueue.Trouble{Queue: rawqueue.Named(name), Failing: 7, Died: 2, Dead: 3}
	}
	got := cardsOf(pages.Service{
		Figures: census.Figures{At: testTime,
			Queues: []admin.QueueReport{{Name: "mails", Due: 5, Paused: true}}},
		Queues: []rawqueue.Trouble{trouble("mails"), trouble("new")},
	})
	for want, count := range map[string]int{`"Failing" class="mild">7<`: 2, `"Dead" class="no">3<`: 2,
		`"Waiting">5<`: 1, `"Waiting">–<`: 1, "paused": 0} {
		if strings.Count(got, want) != count {
			t.Errorf("got %s, want %d of %s", got, count, want)
		}
	}
}
