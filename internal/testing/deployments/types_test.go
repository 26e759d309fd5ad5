//go:build heavy

package deployments

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/testing/testtable"
	"github.com/hessonite/kv/kvtable"
)

// This file does what the refusals of a changed declaration say. Most tables are untyped, because
// each type of a kvtable.Table takes the compiler a second.

// rows declares a table of some type that has a field ID.
func rows(like any, o table.Options) *table.Table {
	return table.New("rows", like, func(v any) table.Key { return keyOfField(v, "ID") }, o)
}

func keyOfField(v any, name string) table.Key {
	return table.NewKey(reflect.ValueOf(v).Elem().FieldByName(name).Interface())
}

// edited returns the options of version 1, whose Upgrade replaces a text in the stored JSON.
func edited[T any](from, to string) table.Options {
	return table.Options{Version: 1, Upgrade: func(_ int, data []byte) (any, error) {
		v := new(T)
		return v, json.Unmarshal([]byte(strings.Replace(string(data), from, to, 1)), v)
	}}
}

// installation is a standalone node with one record, which the first release has written.
type installation struct {
	*testing.T
	n *kv.Node
}

type (
	settings struct{ Muted, Dark bool }
	line     struct{ Note, SKU string }
	app      struct {
		ID, Image string
		Port      int
		Settings  settings
		Lines     []line
	}
)

var firstApp = app{"A", "logo.png", 70_000, settings{true, true}, []line{{"note", "sku"}}}

func inInstallation(t *testing.T, first *table.Table, f func(installation)) {
	testtable.OnNode(t, kv.Options{}, func(t *testing.T, n *kv.Node) {
		must(t, deploy.Prepare(t.Context(), n, first))
		testtable.Put(t, n, first, firstApp)
		f(installation{t, n})
	})
}

func (i installation) try(next *table.Table) error { return deploy.Prepare(i.Context(), i.n, next) }

// reads checks that a release starts, and that the JSON of its value of the record has a text.
func (i installation) reads(next *table.Table, want string) {
	i.Helper()
	must(i.T, i.try(next))
	it, err := i.n.Reader(i.Context()).Lookup(next.Keys.Record(table.NewKey(firstApp.ID).Text))
	must(i.T, err)
	rec, err := next.Parse(it)
	must(i.T, err)
	v, err := next.Decode(rec)
	must(i.T, err)
	text, err := json.Marshal(v)
	must(i.T, err)
	if !strings.Contains(string(text), want) {
		i.Fatalf("the release reads %s, want %s in it", text, want)
	}
}

func firstRelease() *table.Table { return rows((*app)(nil), table.Options{}) }

func TestTheRemediesForARenamingWork(t *testing.T) {
	type renamed struct{ ID, Logo string }
	type tagged struct {
		ID   string
		Logo string `json:"Image"`
	}
	for want, next := range map[string]*table.Table{
		`"Image":"logo.png"`: rows((*tagged)(nil), table.Options{}),
		`"Logo":"logo.png"`:  rows((*renamed)(nil), edited[renamed]("Image", "Logo")),
		`"Logo":""`: rows((*renamed)(nil),
			table.Options{Dropped: []string{"image", "port", "settings", "lines"}}),
	} {
		inInstallation(t, firstRelease(), func(i installation) {
			isRefused(i.T, i.try(rows((*renamed)(nil), table.Options{})), "json tag, which is the safe",
				"Upgrade", `list "image" in Options.Dropped, and "logo" then reads as zero`)
			i.reads(next, want)
			i.reads(firstRelease(), `"Image":"logo.png"`)
		})
	}
}

func TestAnInstallationMaySkipTheReleaseThatDropsAField(t *testing.T) {
	type third struct {
		ID, LastUsed string
		Port         int
		Settings     struct{ Dark bool }
		Lines        []struct{ SKU string }
	}
	declare := func(dropped ...string) *kvtable.Table[third] {
		return kvtable.New("rows", func(v third) kvtable.Key { return kvtable.K(v.ID) },
			kvtable.Options[third]{Dropped: dropped})
	}
	inInstallation(t, firstRelease(), func(i installation) {
		ctx := i.Context()
		isRefused(i.T, declare("Image", "Settings.Muted").Prepare(ctx, i.n), `list "lines[].note"`)
		for _, path := range []string{"Port", "Settings.Dark", "Lines[].SKU", ""} {
			err := declare("Image", path).Prepare(ctx, i.n)
			if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "still has") {
				i.Errorf("the path %q got %v", path, err)
			}
		}
		apps := declare("Image", "Settings.Muted", "Lines[].Note", "NeverThere")
		must(i.T, apps.Prepare(ctx, i.n))
		must(i.T, i.n.Transact(ctx, func(tx *kv.Tx) error {
			_, err := apps.Update(tx, kvtable.K("A"), func(v *third) error {
				v.LastUsed = "today"
				return nil
			})
			return err
		}))
		whole, err := json.Marshal(firstApp)
		must(i.T, err)
		i.reads(firstRelease(), string(whole)) // nothing was erased
	})
}

func TestDroppedLiftsNoOtherCheck(t *testing.T) {
	type narrow struct {
		ID, Logo string
		Port     int16
	}
	type renamed struct{ ID, Logo string }
	o := table.Options{Dropped: []string{"Image", "Settings", "Lines"}}
	inInstallation(t, firstRelease(), func(i installation) {
		isRefused(i.T, i.try(rows((*narrow)(nil), o)), `type of the fields ["port"]`)
		must(i.T, i.try(rows((*renamed)(nil), edited[renamed]("Image", "Logo"))))
		o.Version = 1
		isRefused(i.T, i.try(rows((*renamed)(nil), o)), "keep Options.Upgrade")
		o.Codec = &table.Codec{}
		if err := i.try(rows((*renamed)(nil), o)); !errors.Is(err, kv.ErrInvalid) {
			i.Errorf("with a codec, got %v", err)
		}
	})
}

func TestTheRemediesForAnotherTypeWork(t *testing.T) {
	type textPort struct{ ID, Port string }
	type rawImage struct {
		ID    string
		Image []byte
	}
	inInstallation(t, firstRelease(), func(i installation) {
		isRefused(i.T, i.try(rows((*textPort)(nil), table.Options{})), "Options.Upgrade")
		converting := rows((*textPort)(nil), edited[textPort]("70000", `"70000"`))
		i.reads(converting, `"Port":"70000"`)

		bare := rows((*textPort)(nil), table.Options{Version: 1})
		isRefused(i.T, i.try(bare), "Options.Upgrade", "or change or delete them")
		testtable.Put(i, i.n, converting, textPort{"A", "70000"})
		i.reads(bare, `"Port":"70000"`)
	})
	inInstallation(t, firstRelease(), func(i installation) {
		isRefused(i.T, i.try(rows((*rawImage)(nil), table.Options{})), "Options.Upgrade")
		i.reads(rows((*rawImage)(nil), edited[rawImage]("logo.png", "bG9nbw==")), "bG9nbw==")
	})
}

// isTool makes the last type that has started that of another main package.
func (i installation) isTool() {
	first := firstRelease()
	accepted, _, err := table.ReadAccepted(i.n.Reader(i.Context()), first)
	must(i.T, err)
	accepted.Types[len(accepted.Types)-1].Programs = map[string]bool{"tool": true}
	must(i.T, i.n.Set(i.Context(), first.Keys.Accepted(), accepted.Encode()))
}

// Before the conversion, a program with fewer fields has started once.
func TestAToolHidesNoConversion(t *testing.T) {
	type onlyID struct{ ID string }
	type renamed struct{ ID, Logo string }
	for _, hasOwnPackage := range []bool{true, false} {
		inInstallation(t, firstRelease(), func(i installation) {
			must(i.T, i.try(rows((*onlyID)(nil), table.Options{})))
			if hasOwnPackage {
				i.isTool()
			}
			converting := rows((*renamed)(nil), edited[renamed]("Image", "Logo"))
			i.reads(converting, `"Logo":"logo.png"`)
			bare := rows((*renamed)(nil), table.Options{Version: 1})
			isRefused(i.T, i.try(bare), "keep Options.Upgrade")
			testtable.Put(i, i.n, converting, renamed{"A", "logo.png"})
			i.reads(bare, `"Logo":"logo.png"`)
			if !hasOwnPackage {
				return
			}
			rollback := firstRelease()
			must(i.T, i.try(rollback))
			rec, err := rollback.Read(i.n.Reader(i.Context()), table.NewKey("A"), new(format.Record))
			must(i.T, err)
			_, err = rollback.Decode(rec)
			isRefused(i.T, err, `"image"`, "run a program of that version")
		})
	}
}

func TestTheRemedyForAnUpgradeThatChangesKeysWorks(t *testing.T) {
	converting := func(index string) *table.Table {
		next := rows((*app)(nil), edited[app]("logo.png", "logo.svg"))
		testtable.Index(next, index, func(v app) table.Key { return table.NewKey(v.Image) })
		return next
	}
	first := firstRelease()
	testtable.Index(first, "image", func(v app) table.Key { return table.NewKey(v.Image) })
	inInstallation(t, first, func(i installation) {
		isRefused(i.T, i.try(converting("image")), "a new name if Options.Upgrade changes its keys")
		i.reads(first, "logo.png")
		next := converting("image2")
		i.reads(next, "logo.svg")
		var places []string
		for h, err := range next.Indexes[0].Walk(i.n.Reader(i.Context()), table.Span{}, 0) {
			must(i.T, err)
			places = append(places, h.Place)
		}
		if len(places) != 1 || !strings.Contains(places[0], "logo.svg") {
			i.Errorf("the new index has %q", places)
		}
	})
}

func TestTheRemediesForAnotherKindOfIndexWork(t *testing.T) {
	image := func(v any) table.Key { return keyOfField(v, "Image") }
	withIndex := func(name string, isUnique bool) *table.Table {
		next := firstRelease()
		next.AddIndexOfOne(name, image).Unique = isUnique
		return next
	}
	withSum := func(name string) *table.Table {
		next := firstRelease()
		next.AddSum(name, false, func(list []string, _ any) []string { return list })
		return next
	}
	inInstallation(t, withIndex("image", true), func(i installation) {
		isRefused(i.T, i.try(firstRelease()), "declare the index", "DropIndex")
		i.reads(withIndex("image", false), "logo.png")
		must(i.T, indexing.DropIndex(i.Context(), i.n, firstRelease(), "image"))
		i.reads(withIndex("plain", false), "logo.png")

		isRefused(i.T, i.try(withSum("plain")), "a new name")
		i.reads(withSum("count"), "logo.png")
	})
}

func TestTheRemedyForAnotherIDWorks(t *testing.T) {
	old := kvtable.New("users", func(v Session) kvtable.Key { return kvtable.K(v.ID) })
	byName := func(v Session) kvtable.Key { return kvtable.K(v.Name) }
	testtable.OnNode(t, kv.Options{}, func(t *testing.T, n *kv.Node) {
		ctx := t.Context()
		must(t, old.Prepare(ctx, n))
		must(t, n.Transact(ctx, func(tx *kv.Tx) error { return old.Put(tx, Session{Name: "Ann"}) }))
		isRefused(t, kvtable.New("users", byName).Prepare(ctx, n), "a table with another name")
		moved := kvtable.New("users2", byName)
		must(t, moved.Prepare(ctx, n))
		_, err := moved.Load(ctx, n, old.All(n.Reader(ctx), kvtable.Query{}))
		must(t, err)
		_, err = moved.Get(n.Reader(ctx), kvtable.K("Ann"))
		must(t, err)
	})
}
