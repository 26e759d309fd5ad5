package browser

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

func TestTablesFitEveryLook(t *testing.T) {
	a := album{}
	scene(t, "tables", func(t *testing.T) {
		n, h := standalone(t, "n1")
		for i := range 10 { // more than the page shows unfolded, and with the longest name
			key := func(id int) kvtable.Key { return kvtable.K(id) }
			table := kvtable.New(strings.Repeat("t", 100-11*i), key,
				kvtable.Options[int]{Partitioned: i%2 == 0})
			if i == 0 {
				table.Unique(strings.Repeat("x", 100), key)
			}
			must(t, table.Prepare(t.Context(), n))
			must(t, n.Transact(t.Context(), func(tx *kv.Tx) (err error) {
				for id := 0; err == nil && id < 210-20*i; id++ {
					err = table.Put(tx, id)
				}
				return err
			}))
		}
		a.keep(t, "cluster-tables", h, "210 about", `\(unique\): ready`, "5 more")
	})
	tab := tab(t)
	must(t, chromedp.Do(tab, chromedp.Navigate(serve(t, a["cluster-tables"]))))
	holdStill(t, tab)
	review(t, tab, "cluster-tables")
}
