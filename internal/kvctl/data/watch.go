package data

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
)

func WatchCommand() console.Command {
	return console.Command{
		Name: "watch", Args: "[PREFIX...]", Max: -1, Online: true,
		Summary: "show changes as they happen",
		About: `It prints a line for each change: set, delete or expire, the key, and the value.
If its host fails, it goes on at another address, and misses nothing. Ctrl-C and
-timeout end it with status 0. It then prints the position for -from.` + aboutPrefixes,
		Examples: "kvctl watch session/\nkvctl watch -json -limit 1 -timeout 1m config/",
		Setup: func(f *flag.FlagSet) console.Action {
			var w watchJob
			w.define(f)
			f.BoolVar(&w.keysOnly, "keys", false, "leave the values out")
			f.UintVar(&w.limit, "limit", 0, "stop after `N` changes")
			f.Func("from", "go on from the `POSITION` of an earlier watch",
				console.NonEmpty(&w.from))
			return w.run
		},
	}
}

// watchJob is one run of the command watch.
type watchJob struct {
	entryFormat
	from        string
	limit, seen uint
	begun       bool
	cutOff      bool
}

var errWatched = errors.New("the limit is reached")

func (w *watchJob) run(ctx context.Context, c *console.Console, args []string) error {
	prefixes, err := w.Prefixes(args)
	if err != nil {
		return err
	}
	d, err := client.ConnectData(ctx, c)
	if err != nil {
		return err
	}
	err = d.Retry(ctx, c, func(progress func()) error {
		q := admin.Query{Prefixes: prefixes, KeysOnly: w.keysOnly, From: kv.Position(w.from)}
		return d.Pages(ctx, "watch", q, func(p admin.Page) error {
			if p.Position != q.From {
				progress()
			}
			return w.take(c, p)
		})
	})
	if !w.begun || admin.KindOf(err) == admin.Failed { // such as a position that is gone
		return err
	}
	fmt.Fprintln(c.Errs, "To go on from here, give -from", console.Escape(admin.Quote(w.from)))
	if ctx.Err() != nil || errors.Is(err, errWatched) {
		return nil
	}
	return err
}

// take prints the changes in a page, and notes its position.
func (w *watchJob) take(c *console.Console, p admin.Page) error {
	if p.Position == "" {
		return nil
	}
	if !w.begun {
		fmt.Fprintln(c.Errs, "Watching. Ctrl-C ends it.")
	}
	if len(p.List) == 0 && p.CutOff != w.cutOff {
		w.cutOff = p.CutOff
		if w.cutOff {
			c.Complain("no contact with a group; its changes will come later")
		} else {
			c.Complain("the contact is back")
		}
	}
	for _, e := range p.List {
		what := "set"
		if e.Expired {
			what = "expire"
		} else if e.Deleted {
			what = "delete"
		}
		if err := w.print(c.Out, e, what, w.Show(e.Key)); err != nil {
			return err
		}
		w.seen++
	}
	w.from = string(p.Position)
	w.begun = true
	if w.limit > 0 && w.seen >= w.limit {
		return errWatched
	}
	return nil
}
