package conn

import "testing"

// Requests that wait long lose their place in the array, and are still found once.
func TestPendingFindsEachRequestOnce(t *testing.T) {
	var p pending
	all := make([]*Reply, 3*len(p.recent))
	for i := range all {
		all[i] = new(Reply)
		p.add(all[i])
	}
	left := map[*Reply]bool{}
	for i, w := range all {
		if i%3 == 0 {
			left[w] = true
		} else if p.take(w.id) != w || p.take(w.id) != nil {
			t.Fatalf("request %d was not found exactly once", w.id)
		}
	}
	if p.count != len(left) {
		t.Errorf("%d requests wait, want %d", p.count, len(left))
	}
	for _, w := range p.end() {
		if !left[w] {
			t.Fatalf("request %d has ended twice", w.id)
		}
		delete(left, w)
	}
	if len(left) > 0 || p.count > 0 || p.add(new(Reply)) {
		t.Errorf("after the end, %d were left out, and %d wait", len(left), p.count)
	}
}
