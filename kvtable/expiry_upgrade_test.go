//go:build heavy

package kvtable

import (
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// These tests begin with the keys that earlier releases have left.

// earlierStore is what a release before ranks has stored about the table "visits".
type earlierStore struct {
	accepted, done, roster string
	kept                   time.Duration // the visit 1; 0 is for ever
}

const (
	startedByV09 = `"executables":[{"hash":"old","process":"p","at":"1999-12-01T00:00:00Z"}]`
	atVersion1   = `{` + startedByV09 +
		`,"expiry":{"programs":["service"],"declared":true,"lastVersion":1,"version":1}}`
)

// write replaces all that this release has stored about expiry.
func (e earlierStore) write(t *testing.T, n *kv.Node, began time.Time) {
	visits := visitsWith(0, nil)
	l := visits.core.Keys
	must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
		index := format.Index{Name: "number", Number: 1, Built: true, Unique: true, Claimed: true}
		l.WriteSchema(tx, format.Schema{Last: 1, Indexes: []format.Index{index}})
		for key, value := range map[string]string{string(l.Accepted()): e.accepted,
			string(l.DoneMigrations()): e.done, string(l.Roster()): e.roster} {
			if value != "" {
				tx.Set([]byte(key), []byte(value))
			}
		}
		return nil
	}))
	writeAsV09(t, n, 1, began, e.kept)
}

// writeAsV09 stores a visit without a rank.
func writeAsV09(t *testing.T, n *kv.Node, id int, at time.Time, kept time.Duration) {
	core := visitsWith(0, nil).core
	d, err := core.Encode(&visit{ID: id, At: at})
	must(t, err)
	rec := &format.Record{ID: d.ID.Text, Data: d.Data,
		Indexed: format.Listings{{Number: 1, Keys: d.Keys[0], Claimed: true}}}
	if kept > 0 {
		rec.Expires = at.Add(kept)
	}
	must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
		s, err := core.ReadSchema(tx, core.Keys.AnySchema())
		if err != nil {
			return err
		}
		s.Ranks = format.Ranks{}
		return format.Change{Layout: core.Keys, Schema: s, Next: rec}.Write(tx)
	}))
}

func TestAToolThatStartsFirstAfterTheUpgradeOnlyReads(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct {
		earlierStore
		version int
	}{
		"v0.9":                  {earlierStore{accepted: atVersion1, done: `[{"name":"Expires.1"}]`}, 1},
		"v0.8, by its roster":   {earlierStore{roster: `{"programs":[{"expires":"01","nodes":["x"]}]}`}, 0},
		"v0.8, by its expiries": {earlierStore{}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				now, tool := n.Now().UTC(), visitsWith(0, nil)
				c.kept = aYear
				c.write(t, n, now)
				is(t, editVisit(t, n, tool, 1, func(v *visit) { v.Page = "/" }), ErrSchema)
				must(t, tool.Prepare(t.Context(), n))
				doesNotFit(t, put(t, n, tool, visit{ID: 2}), "can only read and delete")
				time.Sleep(savedWithin)
				expiresAt(t, n, 1, now.Add(aYear))

				// Nothing is due, so a shorter setting reaches no record.
				service := visitsWith(c.version, keepFor(9*aDay))
				must(t, service.Prepare(t.Context(), n))
				must(t, put(t, n, service, visit{ID: 2, At: now}))
				time.Sleep(checkedWithin)
				expiresAt(t, n, 1, now.Add(aYear))
			})
		})
	}
}

func TestAVersionThatWasDueStaysDue(t *testing.T) {
	testkit.Slow(t)
	for _, done := range []string{"", `[{"name":"Expires.1","outdated":true}]`} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			now := n.Now().UTC()
			earlierStore{accepted: atVersion1, done: done, kept: aYear}.write(t, n, now)
			must(t, visitsWith(0, nil).Prepare(t.Context(), n))
			must(t, visitsWith(1, keepFor(9*aDay)).Prepare(t.Context(), n))
			time.Sleep(time.Second)
			expiresAt(t, n, 1, now.Add(9*aDay))
		})
	}
}

func TestWhatHasWrittenUnderV09StillWrites(t *testing.T) {
	testkit.Slow(t)
	const expiry = `{` + startedByV09 + `,"expiry":{"programs":["service"],%s}}`
	for name, c := range map[string]struct {
		earlierStore
		version int
	}{
		"no Expires": {earlierStore{accepted: `{` + startedByV09 + `}`}, 0},
		"a rollback": {earlierStore{accepted: fmt.Sprintf(expiry, `"version":1`)}, 0},
		"a removed Expires, after an old tool": {
			earlierStore{accepted: fmt.Sprintf(expiry, `"declared":true,"version":1`)}, 1},
		"a release beside a withdrawn canary": {earlierStore{accepted: atVersion1,
			roster: `{"programs":[{"executable":"old","nodes":["x"]}]}`}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				c.write(t, n, n.Now().UTC())
				service := visitsWith(c.version, nil)
				must(t, service.Prepare(t.Context(), n))
				must(t, put(t, n, service, visit{ID: 2}))
			})
		})
	}
}

func TestNothingShortensBelowTheLevel(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		earlierStore{accepted: atVersion1, kept: aYear}.write(r.T, r.group.Node(0), r.began.UTC())
		r.keep(1, 1, 9*aDay)
		time.Sleep(checkedWithin)
		r.keeps(1, aYear)
		r.says("Expires.1 of the table visits waits", "level max")
		hasTexts(r.T, r.log.String(), "kvctl level max")

		// A process of v0.9 writes the schema, and so drops the ranks.
		core := visitsWith(0, nil).core
		must(r, r.group.Node(0).Transact(r.Context(), func(tx *kv.Tx) error {
			return core.Keys.EditRanks(tx, func(ranks *format.Ranks) { *ranks = format.Ranks{} })
		}))
		must(r, second(r.group.Coordinator.Propose(r.Context(), cluster.SetLevel{Level: 12})))
		time.Sleep(3 * deploy.LookEvery)
		r.keeps(1, 9*aDay)
	}, kvtest.WithCoordinator(cluster.WithView(cluster.View{Version: 1, Level: 11})))
}

// A standalone node can return to v0.9 at any level.
func TestThePassReachesWhatV09HasWrittenAfterIt(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		now := n.Now().UTC()
		earlierStore{kept: aYear}.write(t, n, now)
		must(t, visitsWith(1, keepFor(9*aDay)).Prepare(t.Context(), n))
		time.Sleep(time.Second)
		writeAsV09(t, n, 2, now, aYear)
		must(t, visitsWith(1, keepFor(9*aDay)).Prepare(t.Context(), n))
		time.Sleep(checkedWithin)
		expiresAt(t, n, 2, now.Add(9*aDay))
	})
}

func TestNothingExpiresWhileAVersionThatSaysNeverWaits(t *testing.T) {
	testkit.Slow(t)
	withRetention(t, func(r retention) {
		earlierStore{accepted: atVersion1, kept: aYear}.write(r.T, r.group.Node(0), r.began.UTC())
		r.keep(1, 2, 0)
		time.Sleep(checkedWithin)
		r.says("Expires.2 of the table visits waits", "level max")
		r.keeps(1, 0)
	}, kvtest.WithCoordinator(cluster.WithView(cluster.View{Version: 1, Level: 11})))
}
