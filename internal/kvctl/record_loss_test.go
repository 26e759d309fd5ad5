//go:build heavy

package kvctl

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

func TestBothEditsAskAboutDamage(t *testing.T) {
	const stored = `{"Team":"red","ID":"0","Email":"a","Age":1234567890123456789}`
	alone(t, func(d *desk, n *kv.Node) {
		s := d.staff(n, "staff", "email")
		for _, line := range []string{"record edit -file new.json staff red 0",
			"set -record -file new.json kvtable/staff/r/red#0#"} {
			for age, says := range map[string]string{"null": "fields: Age.",
				"1234567890123456800": "1234567890123456789 becomes 1234567890123456800"} {
				d.put(n, s, person{"red", "0", "a", 1234567890123456789})
				d.write("new.json", `{"Team":"red","ID":"0","Email":"b","Age":`+age+"}")
				d.kvctl(line, 1, says, "nothing was changed")
				d.prints("record get staff red 0", stored+"\n")
				d.typing(strings.NewReader("yes\n"), line, 0)
				d.kvctl("record get staff red 0", 0, `"Email":"b"`)
			}
		}
	})
}

func TestSetTakesARecordAsPeopleSaveIt(t *testing.T) {
	const set, text = "set -record -file new kvtable/staff/r/red#0#",
		`{"Team":"red","ID":"0","Email":"zoë","Age":30}`
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	alone(t, func(d *desk, n *kv.Node) {
		s := d.staff(n, "staff")
		for _, saved := range []string{"\ufeff" + text + "\r\n", wide} {
			d.hire(n, s, "red", 1)
			d.write("new", saved)
			d.kvctl(set, 0)
			d.prints("record get staff red 0", text+"\n")
		}
		d.write("new", strings.Replace(text, "ë", "\xeb", 1))
		d.kvctl(set, 1, "neither UTF-8")

		// The bytes of another codec, and of a plain key, are no text.
		d.must(n.Set(d.Context(), []byte("kvtable/raw/r/a#"), []byte("1 0 $ \xff\x00")))
		d.write("new", wide)
		d.kvctl("set -record -file new kvtable/raw/r/a#", 0)
		got := d.results("get", "-raw", "kvtable/raw/r/a#")
		if !strings.HasSuffix(got, " $ "+wide) {
			d.Errorf("the record is %q, want the bytes of the file as its value", got)
		}
		d.kvctl("set -file new plain", 0)
		d.prints("get -raw plain", wide)
	})
}

func TestAnEditOfAnExpiry(t *testing.T) {
	type subscription struct {
		ID    string
		Until time.Time
		Note  string
	}
	alone(t, func(d *desk, n *kv.Node) {
		table := kvtable.New("plans", func(s subscription) kvtable.Key { return kvtable.K(s.ID) },
			kvtable.Options[subscription]{Expires: func(s subscription) time.Time { return s.Until }})
		d.must(table.Prepare(d.Context(), n))
		loadAll(d, n, table, subscription{ID: "ann"})
		edit := func(year int, flags string, status int, says ...string) {
			d.Helper()
			d.write("ann.json", fmt.Sprintf(`{"ID":"ann","Until":"%04d-01-01T00:00:00Z","Note":""}`,
				year))
			flags += d.ifUnchanged("plans ann")
			d.kvctl("record edit -file ann.json plans ann"+flags, status, says...)
		}
		lasts := func(year int) {
			d.Helper()
			s, err := table.Get(n.Reader(d.Context()), kvtable.K("ann"))
			if err != nil || s.Until.Year() != year {
				d.Fatalf("got %v, %v; want the year %d", s, err, year)
			}
		}
		edit(1999, " -yes", 1, "nothing was changed", "1999-01-01", "which is past")
		edit(2030, "", 1, "expire earlier", "2030-01-01", "in place of never", "nothing was changed")
		lasts(1)
		edit(2030, " -yes", 0)
		edit(2031, "", 0)
		edit(2029, "", 1, "in place of 2031-01-01")
		lasts(2031)
		d.typing(strings.NewReader("yes\nyes\n"), "record edit -file ann.json plans ann", 0,
			"Changed")
		lasts(2029)
		edit(1, "", 0)

		// An earlier release has given the record more time, which an edit of another field keeps.
		const key, text = "kvtable/plans/r/ann#", `{"ID":"ann","Until":"1999-01-01T00:00:00Z","Note":`
		later := time.Now().Add(24 * time.Hour).Truncate(time.Second)
		d.must(n.Set(d.Context(), []byte(key), []byte("1 0 $ "+text+`"a"}`), kv.ExpireAt(later)))
		d.write("ann.json", text+`"b"}`)
		d.kvctl("record edit -file ann.json plans ann"+d.ifUnchanged("plans ann"), 0, "Changed")
		it, err := n.Lookup(d.Context(), []byte(key))
		if err != nil || !it.ExpiresAt.Equal(later) {
			d.Fatalf("got the expiry %v, %v; want %v", it.ExpiresAt, err, later)
		}
		d.hasNoOrders()
	})
}
