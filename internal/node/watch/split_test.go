package watch

import (
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
)

func TestTwoSplitsInOneEntryAreToldApart(t *testing.T) {
	a, b, c := cluster.GroupID{1}, cluster.GroupID{2}, cluster.GroupID{3}
	recs := []record.Record{record.NewNote(1, a, b), record.NewNote(2, a, b),
		record.NewNote(3, a, c)}
	w, v := watch{group: a, begun: true}, cluster.NewVersion(a, 1, 7)
	for i, to := range []cluster.GroupID{b, c} {
		w.split = splitMarker{}
		events, want := w.takeEntry(nil, v, recs),
			Position{From: FromVersion, Version: v, Skip: 2 - 2*i}
		if len(events) > 0 || w.split.to != to || w.position() != want {
			t.Errorf("%v is told at %+v, with %v", w.split.to, w.position(), events)
		}
	}
}
