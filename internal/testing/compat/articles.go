package compat

import (
	"context"
	"slices"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

// Article is a record of the partitioned table "articles", which has a MultiSum.
type Article struct {
	Tenant string
	ID     int
	Tags   []string
	Words  int64
}

func (a Article) id() kvtable.Key { return kvtable.K(a.Tenant, a.ID) }

func (a Article) words() (keys []kvtable.Key, _ int64) {
	for _, tag := range a.Tags {
		keys = append(keys, kvtable.K(a.Tenant, tag))
	}
	return keys, a.Words
}

// checkArticles compares the total of each tag, before and after a deletion.
func (s *State) checkArticles(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if len(s.Articles) == 0 {
		return
	}
	articles := kvtable.New("articles", Article.id, kvtable.Options[Article]{Partitioned: true})
	words := articles.MultiSum("words", Article.words)
	r := n.Reader(ctx, kv.Linearizable())
	counts := func(all []Article) {
		for _, a := range s.Articles {
			keys, _ := a.words()
			for _, key := range keys {
				var want kvtable.Total
				for _, other := range all {
					if under, amount := other.words(); slices.Contains(under, key) {
						want.Key = key
						want.Count++
						want.Sum += amount
					}
				}
				if got, err := words.Get(r, key); got != want || err != nil {
					t.Errorf("a MultiSum has %+v, %v; want %+v", got, err, want)
				}
			}
		}
	}

	counts(s.Articles) // before Prepare, which would build what was lost
	must(t, articles.Prepare(ctx, n))
	must(t, n.Transact(ctx, func(tx *kv.Tx) error { return articles.Delete(tx, s.Articles[0].id()) }))
	counts(s.Articles[1:])
	report, err := articles.Check(ctx, n)
	if err != nil || report.Records != len(s.Articles)-1 || report.Repaired != 0 {
		t.Errorf("the check of the articles reports %+v, %v", report, err)
	}
}
