package compat

import (
	"context"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

// memo is a record of the table "memos". With v0.8, its search has the old index. At level 10, that
// release was killed while it built the new one.
type memo struct {
	No   int
	Text string
}

// checkMemos finds all of them by a word that only the new index has.
func (s *State) checkMemos(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if s.Memos == 0 {
		return
	}
	memos := kvtable.New("memos", func(m memo) kvtable.Key { return kvtable.K(m.No) })
	words := kvtable.NewSearch("words", memos,
		func(m memo) (kvtable.Key, string) { return kvtable.K(), m.Text })
	must(t, memos.Prepare(ctx, n))

	page, err := words.Find(n.Reader(ctx), kvtable.K(), "lodz", kvtable.Query{Limit: 1000})
	if err != nil || len(page.Items) != s.Memos {
		t.Errorf("the search finds %d of %d memos: %v", len(page.Items), s.Memos, err)
	}
	hasNoOldWords(ctx, t, n, "memos")
	report, err := memos.Check(ctx, n)
	if err != nil || report != (kvtable.Report{Records: s.Memos}) {
		t.Errorf("the check of the memos reports %+v, %v", report, err)
	}
}

// hasNoOldWords checks that the old index of a table's search is gone.
func hasNoOldWords(ctx context.Context, t testing.TB, n *kv.Node, table string) {
	t.Helper()
	left, err := n.Count(ctx, []byte("kvtable/"+table+"/i/words/"))
	if left > 0 || err != nil {
		t.Errorf("the old index of the %s still has %d entries: %v", table, left, err)
	}
}
