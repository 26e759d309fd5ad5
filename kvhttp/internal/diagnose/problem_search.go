package diagnose

import (
	"context"
	"fmt"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

// countedTexts is up to how many long texts of a search the status counts.
const countedTexts = 100

// longTexts are records whose words a search does not list.
type longTexts struct {
	rawtable.Search
	keys [][]byte
}

// readLongTexts stops at an error, as readQueues does.
func readLongTexts(ctx context.Context, n *kv.Node, found survey.Result) (all []longTexts) {
	searches := rawtable.Searches(n)
	if searches == nil || !mayScan(found, true) {
		return nil
	}
	ctx, cancel := WithTimeout(ctx, n, queuesTimeout)
	defer cancel()
	for _, s := range searches {
		keys, err := s.LongTexts(ctx, n, countedTexts)
		if err != nil {
			break
		} else if keys != nil {
			all = append(all, longTexts{s, keys})
		}
	}
	return all
}

func (c *reportBuilder) checkLongTexts() {
	for _, t := range c.longTexts {
		count := words.Count(len(t.keys), "record")
		if len(t.keys) == countedTexts {
			count = "at least " + count
		}
		p := c.problem(report.VerdictWatch, "texts_too_long").
			says("The table %s has %s with too many words for its search %s.",
				t.Table.Name(), count, t.Name).
			advises("Such a record is found, but each search in its scope has to read it. Shorten "+
				"the text to %d different words, in the record or in the search's function. If it "+
				"is that short, call the table's method Check. To see the record:",
				format.MaxWords)
		if c.showsData {
			p.Text += fmt.Sprintf(" The first is %.300q.", t.keys[0])
			p.run("get -record", cluster.NodeID(t.keys[0]))
		} else {
			p.run("status")
		}
	}
}
