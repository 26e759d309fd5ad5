package lone

import "testing"

// forgetful acknowledges updates, and makes none.
type forgetful struct{ store }

func (forgetful) update(int64, func(*person)) error { return nil }

func TestAgreeNoticesLostUpdates(t *testing.T) {
	results := func(s store) Results {
		r, err := measure(t.Context(), Config{Dir: t.TempDir(), Records: 1000}, s)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	right := results(&hessonite{ctx: t.Context()})
	if err := Agree(right, results(&hessonite{ctx: t.Context()})); err != nil {
		t.Errorf("two runs of one store: %v", err)
	}
	if Agree(right, results(forgetful{&hessonite{ctx: t.Context()}})) == nil {
		t.Error("a store that loses updates agrees with one that keeps them")
	}
}
