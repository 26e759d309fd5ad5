// A client that pages through a list, and asks another host for each page.

package main

import (
	"context"
	"fmt"
	"log"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
)

func init() {
	story("paging", pageThroughBothReleases)
	orders["fill-visitors"] = fillVisitors
	orders["visitors-after"] = listVisitors
}

// Each host takes the cursor of each other one, and either release is the primary at some time.
func pageThroughBothReleases(s *site) {
	s.found(old, old, old)
	s.do("a", "fill-visitors")
	for _, id := range peerIDs {
		s.replace(id, today)
		pageThroughVisitors(s)
	}
	beforeRaise := s.ask("a", "visitors-after -")
	s.raise()
	s.number("b", "visitors-after "+beforeRaise+" count")
	pageThroughVisitors(s)
}

func pageThroughVisitors(s *site) {
	pages := 0
	for cursor := "-"; pages == 0 || cursor != "-"; pages++ {
		id := peerIDs[pages%len(peerIDs)]
		s.expect(id, "visitors-after "+cursor+" count", visitorCount-pages*visitorsPerPage)
		cursor = s.ask(id, "visitors-after "+cursor)
	}
	if pages != visitorCount/visitorsPerPage {
		log.Panicf("got %d pages, want %d", pages, visitorCount/visitorsPerPage)
	}
}

type visitor struct {
	Org      string
	No, Seat int
}

const visitorCount, visitorsPerPage = 1200, 200

var (
	visitors = kvtable.New("visitors", func(v visitor) key { return k(v.Org, v.No) },
		kvtable.Options[visitor]{Partitioned: true})
	visitorsBySeat = visitors.Index("seat", func(v visitor) key { return k(v.Org, v.Seat) })
)

func fillVisitors(ctx context.Context, h *kvhost.Host, _ string) (any, error) {
	if err := visitors.Prepare(ctx, h.Node()); err != nil {
		return nil, err
	}
	_, err := visitors.Load(ctx, h.Node(), func(yield func(visitor, error) bool) {
		for no := 0; no < visitorCount && yield(visitor{"acme", no, -no}, nil); no++ {
		}
	})
	return nil, err
}

// listVisitors takes a cursor, and returns the next one. A dash stands for none. If the word "count"
// follows, it returns how many visitors a loop finds behind the cursor instead.
func listVisitors(ctx context.Context, h *kvhost.Host, args string) (any, error) {
	cursor, counts := strings.CutSuffix(args, " count")
	if cursor == "-" {
		cursor = ""
	}
	org, r := k("acme"), h.Node().Reader(ctx)
	sel := visitors.In(org).OrderBy(visitorsBySeat, org)
	if counts {
		rest, err := kv.Collect(sel.All(r, kvtable.Query{After: cursor}))
		return len(rest), err
	}
	page, total, err := sel.ListWithTotal(r, kvtable.Query{After: cursor, Limit: visitorsPerPage})
	if err != nil {
		return nil, err
	}
	if total != visitorCount || len(page.Items) != visitorsPerPage {
		return nil, fmt.Errorf("got %d of %d visitors", len(page.Items), total)
	}
	if page.Next == "" {
		return "-", nil
	}
	return page.Next, nil
}
