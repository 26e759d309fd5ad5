// The part of the program that only today's code can build: its own orders, and the test.

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"example.com/programs/driver"
	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

func init() {
	share, open = shareTables, openToday
	orders["follow"], orders["check"] = follow, check
	orders["refuse-multisum"] = refuseMultiSum
}

// openToday also declares an index that the old program lacks, so that it has to leave marks.
func openToday(name string) accounts {
	t := openPartitioned(name)
	if name == "shared" {
		t.Index("moves", func(a account) key { return k(a.Moves) })
	}
	return t
}

// follow reads the counters in turn, until it has seen 100 further transfers. Each transfer raises
// all of them, so no read may find less than the one before it, whichever release answers.
func follow(ctx context.Context, n *kv.Node, _ accounts) (any, error) {
	r, first, last := n.Reader(ctx), 0, 0
	for first == 0 || last < first+100 {
		for _, counter := range counters() {
			value, err := r.Get(counter)
			got, _ := strconv.Atoi(string(value))
			if err != nil || got < last {
				return nil, fmt.Errorf("%s: got %d, %v, want at least %d", counter, got, err, last)
			} else if last = got; first == 0 {
				first = got
			}
		}
	}
	return "ok", nil
}

func check(ctx context.Context, n *kv.Node, t accounts) (any, error) {
	report, err := t.Check(ctx, n)
	if err == nil && report != (kvtable.Report{Records: accountCount}) {
		err = fmt.Errorf("got %+v, want %d records and no repair", report, accountCount)
	}
	return "ok", err
}

// refuseMultiSum expects that no MultiSum comes about while the old program can write, because that
// one would not subtract the records that it deletes.
func refuseMultiSum(ctx context.Context, n *kv.Node, t accounts) (any, error) {
	t.MultiSum("both", func(a account) ([]key, int64) { return []key{k(a.Tenant), k("all")}, 1 })
	if err := t.Prepare(ctx, n); !errors.Is(err, kv.ErrInvalid) {
		return nil, fmt.Errorf("got %v, want a refusal at this feature level", err)
	}
	return "ok", nil
}

func shareTables(dir, oldProgram string) {
	ids := []string{"old", "today", "old2"}
	peers := driver.FreePeers(ids)
	var hosts []driver.Host
	for i, program := range []string{oldProgram, os.Args[0], oldProgram} {
		h := driver.Start(program, dir, ids[i], peers)
		defer h.Kill()
		hosts = append(hosts, h)
	}
	old, today := hosts[0], hosts[1]
	old.Expect("fill shared", "ok")
	old.Expect("spread shared", "ok")
	today.Expect("refuse-multisum shared", "ok")
	writeTogether(old, today, "shared")

	today.Expect("fill partitioned", "ok")
	untouched := today.Ask("verify partitioned")
	knowsFormat2 := old.Ask("level shared") != "6"
	if knowsFormat2 {
		writeTogether(old, today, "partitioned")
	} else {
		old.Expect("refuse partitioned", "ok")
		today.Expect("verify partitioned", untouched)
		today.Expect("check partitioned", "ok")
	}

	today.Expect("fill summed", "ok")
	old.Expect("verify summed", untouched)
	today.Expect("add-sum summed", "ok")
	if knowsFormat2 {
		old.Expect("add-sum summed", "ok")
	} else {
		old.Expect("refuse summed", "ok")
	}
	today.Expect("add-sum summed", "ok")
	today.Expect("verify summed", untouched)
	today.Expect("drop-sum summed", "ok")
	writeTogether(old, today, "summed")
}

// made counts the transfers of both programs in earlier tables.
var made int

// writeTogether lets both programs write a table at once. Both must then find each transfer in it.
func writeTogether(old, today driver.Host, table string) {
	old.Expect("load "+table, "ok")
	today.Expect("load "+table, "ok")
	today.Expect("follow "+table, "ok")
	for _, h := range []driver.Host{old, today} {
		if got := h.Ask("verify " + table); strings.HasPrefix(got, `"`) || got == "" {
			log.Panicf("wrong under writes, on %s: %s", h.Name, got)
		}
	}
	byOld, errOld := strconv.Atoi(old.Ask("unload " + table))
	byToday, errToday := strconv.Atoi(today.Ask("unload " + table))
	must(errors.Join(errOld, errToday))
	found := old.Ask("verify " + table)
	if want := byOld + byToday - made; !strings.HasPrefix(found, fmt.Sprint(want, " ")) {
		log.Panicf("the table shows %s, want %d transfers", found, want)
	}
	made = byOld + byToday
	today.Expect("verify "+table, found)
	today.Expect("check "+table, "ok")
}
