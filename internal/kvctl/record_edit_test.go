//go:build heavy

package kvctl

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

// edits gives a record a text through the standard input.
func (d *desk) edits(record, text string, status int, says ...string) string {
	d.Helper()
	if d.env["TMPDIR"] == "" {
		d.env["TMPDIR"] = d.TempDir()
	}
	return d.typing(strings.NewReader(text), "record edit -file - "+record+d.ifUnchanged(record),
		status, says...)
}

// ifUnchanged returns the flag with which a script names the present version of a record.
func (d *desk) ifUnchanged(record string) string {
	var out strings.Builder
	args := strings.Fields("record get -long " + record)
	runLine(d.Context(), d.console(nil, &out, io.Discard), args)
	version, _, _ := strings.Cut(out.String(), "\t")
	return " -if-version " + version
}

// keptText returns what the file has that an output names. Only its owner may be able to read that.
func (d *desk) keptText(output string) string {
	d.Helper()
	m := regexp.MustCompile(`your text is in ([^;\n]+)`).FindStringSubmatch(output)
	if m == nil {
		d.Fatal("no file is named")
	}
	for _, path := range []string{m[1], filepath.Dir(m[1])} {
		info, err := os.Stat(path)
		if d.must(err); info.Mode().Perm()&0o077 != 0 {
			d.Errorf("%s has the mode %v", path, info.Mode())
		}
	}
	return d.content(m[1])
}

// hasNoOrders checks that neither an order nor an answer is left.
func (d *desk) hasNoOrders() {
	d.Helper()
	d.prints("count -contains {record}", "0\n")
}

func TestAnEditKeepsIndexesAndSums(t *testing.T) {
	testkit.Slow(t)
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n := c.Node(1)
		s, ages := d.payroll(n, "staff", true)
		d.hire(n, s, "red", 2)
		const good = `{"Team":"red","ID":"1","Email":"new","Age":31}`
		d.edits("staff red 1", good, 0, "Changed in record red '\"1\"' of table staff: Age, Email")
		d.edits("staff red 1", good, 0, "nothing was changed")
		for _, c := range [][3]string{
			{`"new"`, `"0@red"`, `index "email"`},
			{`"ID":"1"`, `"ID":"7"`, "an ID cannot change"},
			{`31`, `1.5`, "cannot decode"},
			{`31`, `31,"Mail":"x"`, "lacks these fields"},
			{`31`, "31,\n\n", "no valid JSON, in line"},
			{`31`, `31,"Age":32`, "duplicate"},
			{`,"Age":31`, ``, "erases them: Age"},
			{`new`, strings.Repeat("x", 1<<20), "at most 1 MiB"},
		} {
			text := strings.Replace(good, c[0], c[1], 1)
			out := d.edits("staff red 1", text, 1, c[2], "nothing was changed")
			if d.keptText(out) != text {
				t.Errorf("%s: another text was kept", c[2])
			}
		}
		d.prints("record get staff red 1", good+"\n")
		d.hasNoOrders()
		d.adds(n, ages, 2, 61)
		d.sound(n, s, 2)
	})
}

func TestAnEditOfAChangedRecordIsRefused(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		s := d.staff(n, "staff", "email")
		d.hire(n, s, "red", 1)
		seen := strings.Fields(d.results("record", "get", "-long", "staff", "red", "0"))[0]
		d.write("ann.json", `{"Team":"red","ID":"0","Email":"mine"}`) // kvctl asks about Age
		const edit = "record edit -file ann.json staff red 0"
		out := d.typing(yesAfter(func() { d.put(n, s, person{"red", "0", "theirs", 30}) }), edit, 1,
			"changed meanwhile", "your text is in ann.json")
		if strings.Contains(out, "send it again") {
			t.Error("kvctl offers to overwrite the other change")
		}
		d.kvctl(edit+" -yes -if-version "+seen, 1, "is at version")
		d.kvctl("record get staff red 0", 0, "theirs")

		// A new index changes the entry, but not the value.
		d.typing(yesAfter(func() { s = d.staff(n, "staff", "email", "age") }), edit, 0)
		d.write("ann.json", `{"Team":"red","ID":"0"}`)
		d.typing(yesAfter(func() { d.kvctl("record delete -yes staff red 0", 0) }), edit, 4,
			"deleted meanwhile")
		d.sound(n, s, 0)
	})
}

func TestAnEditTakesAFileAsPeopleSaveIt(t *testing.T) {
	testkit.Slow(t)
	wide := func(order unicode.Endianness, mark unicode.BOMPolicy) func(string) string {
		return func(text string) string {
			encoded, _ := unicode.UTF16(order, mark).NewEncoder().String(text)
			return encoded
		}
	}
	little := wide(unicode.LittleEndian, unicode.UseBOM)
	replacing := func(text, old, next string) string { return strings.Replace(text, old, next, 1) }
	const text = "{\r\n\"Team\": \"red\",\r\n\"ID\": \"0\", \"Email\": \"zoë\", \"Age\": 30}\r\n"
	alone(t, func(d *desk, n *kv.Node) {
		s := d.staff(n, "staff")
		for _, saved := range []string{text, "\ufeff" + text, little(text),
			wide(unicode.BigEndian, unicode.UseBOM)(text)} {
			d.hire(n, s, "red", 1)
			d.edits("staff red 0", saved, 0)
			d.kvctl("record get staff red 0", 0, `"Email":"zoë"`)
		}
		for saved, cause := range map[string]string{
			wide(unicode.LittleEndian, unicode.IgnoreBOM)(text): "without a byte-order mark",
			replacing(little(text), "\xeb\x00", "\x00\xd8"):     "half a character",
			replacing(text, "ë", "\xeb"):                        "neither UTF-8",
			"\ufeff" + replacing(text, "ë", "\xeb"):             "neither UTF-8",
			"\r\n":                                              "is empty",
		} {
			d.edits("staff red 0", saved, 1, cause)
		}
	})
}

func TestAnEditInAnEditor(t *testing.T) {
	testkit.RealTime(t)
	alone(t, func(d *desk, n *kv.Node) {
		s := d.staff(n, "staff", "email")
		d.hire(n, s, "red", 2)
		d.env["TMPDIR"] = filepath.Join(d.TempDir(), "a b")
		d.must(os.Mkdir(d.env["TMPDIR"], 0o755))
		const edit = "record edit staff red 1"
		d.kvctl(edit, 2, "set EDITOR")
		for editor, status := range map[string]int{"true": 0, "false": 1, "./none": 1,
			`sed -i.bak 's/"Age": 30/"Age": 31/'`: 0} {
			d.env["EDITOR"] = editor
			d.kvctl(edit, status)
		}
		d.kvctl("record get staff red 1", 0, `"Age":31`)
		if left, _ := os.ReadDir(d.env["TMPDIR"]); len(left) > 0 {
			t.Errorf("%v is left", left)
		}

		// This editor replaces the file by one that all can read.
		d.write("editor", `sed s/1@red/0@red/ "$1" >new && chmod 644 new && mv new "$1"`)
		d.env["VISUAL"] = "sh editor"
		out := d.kvctl(edit, 1, `index "email"`)
		if text := d.keptText(out); !strings.Contains(text, `"Email": "0@red"`) {
			t.Errorf("%q was kept", text)
		}
		d.kvctl("record delete -yes staff red 0", 0)
		again := regexp.MustCompile(`again: kvctl record edit -file '(.*)' -if-version (\S+) `).
			FindStringSubmatch(out)
		d.results("record", "edit", "-file", again[1], "-if-version", strings.Trim(again[2], "'"),
			"staff", "red", "1")
		d.kvctl("record get staff red 1", 0, "0@red")
	})
}

func TestAnEditKeepsReferences(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		tool := kvtable.New("keys", func(v node) kvtable.Key { return kvtable.K(v.ID) })
		tool.Index("org", node.org)
		d.must(tool.Prepare(d.Context(), n))
		f := d.forest(n)
		d.plant(n, f.orgs, node{Org: "red"}, node{Org: "blue"})
		d.plant(n, f.keys, node{Org: "red", ID: "k"})
		for range 5 { // the tool would often be the first
			d.edits("keys k", `{"Org":"green","ID":"k","Parent":""}`, 1, "green")
		}
		d.edits("keys k", `{"Org":"blue","ID":"k","Parent":""}`, 0)
		d.kvctl("record delete orgs blue", 1, "keys 1")
	})
}

func TestAnEditOfARecordThatNeedsUpgrade(t *testing.T) {
	type price struct {
		ID    string
		Price int
	}
	id := func(p price) kvtable.Key { return kvtable.K(p.ID) }
	alone(t, func(d *desk, n *kv.Node) {
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
			return kvtable.New("prices", id).Put(tx, price{"hat", 5})
		}))
		inCents := func(_ int, data []byte) (p price, _ error) {
			err := json.Unmarshal(data, &p)
			p.Price *= 100
			return p, err
		}
		d.must(kvtable.New("prices", id, kvtable.Options[price]{Version: 1, Upgrade: inCents}).
			Prepare(d.Context(), n))
		d.kvctl("record get prices hat", 4, `"Price":5}`, "without Upgrade")
		d.kvctl("record list prices", 4, `"Price":5}`, "without Upgrade")
		d.edits("prices hat", `{"ID":"hat","Price":6}`, 1, "units of version 0")
		d.edits("prices hat -yes", `{"ID":"hat","Price":6}`, 0)
		d.kvctl("record get prices hat", 0, `"Price":600}`)
	})
}

func TestSetAsksAboutAFieldThatTheTypeLacks(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		d.hire(n, d.staff(n, "staff", "email"), "red", 1)
		const set = `set -record kvtable/staff/r/red#0# {"Team":"red","ID":"0","Email":"a","Age":1`
		d.kvctl(set+`,"Mail":"b"}`, 1, "misspelt? Mail.", "nothing was changed")
		d.kvctl(set+`,"Mail":"b"} -yes`, 1, "its type lacks these fields")

		d.things(n, map[string]kvtable.Key{"a": kvtable.K("a")}) // no type is known
		d.kvctl(`set -record kvtable/things/r/a# {"Name":"a","Size":1}`, 1, "misspelt? Size.")
	})
}

func TestAnEditFromAFileShowsWhatItWouldUndo(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		s := d.staff(n, "staff")
		d.write("old.json", `{"Team":"red","ID":"0","Email":"new","Age":30}`)
		d.put(n, s, person{"red", "0", "old", 31})
		const edit = "record edit -file old.json staff red 0"
		d.kvctl(edit, 1, "Age: from 31 to 30", `Email: from "old" to "new"`, "nothing was changed")
		d.kvctl("record get staff red 0", 0, `"Age":31`)
		d.typing(strings.NewReader("yes\n"), edit, 0, "Changed")
	})
}

func TestSetHasTheServiceCheckARecord(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 2, func(d *desk, c *kvtest.Cluster) {
		service := 1 - c.Primary()
		d.env["KVCTL_ADDR"] = "http://" + kvtest.ID(c.Primary())
		d.hire(c.Node(service), d.staff(c.Node(service), "staff"), "red", 1)
		const set = `set -record kvtable/staff/r/red#0# {"Team":"red","ID":"0","Email":"a","Age":`
		d.kvctl(set+"1.5}", 1, "cannot decode", "nothing was changed")

		// While the service is down, kvctl writes by itself, and checks what it can.
		c.Kill(service)
		d.kvctl(set+"2}", 1, "No running program", "nothing was changed")
		d.kvctl(set+`"old"} -yes`, 1, "another JSON type")
		d.kvctl(strings.Replace(set, `"0"`, `"7"`, 1)+"2} -yes", 1, `lacks "0"`)
		d.kvctl(set+"2} -yes", 0)
		d.kvctl("record get staff red 0", 0, `"Age":2`)
		d.hasNoOrders()
	})
}
