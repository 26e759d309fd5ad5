package data

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"flag"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/source"
	"github.com/hessonite/kv/internal/table/keypart"
)

// Notation has the flags that say how keys and values are typed and shown.
type Notation struct{ Quoted, hex bool }

// Define adds -quoted and -hex to f.
func (n *Notation) Define(f *flag.FlagSet) {
	f.BoolVar(&n.Quoted, "quoted", false, `read arguments in double quotes as shown: '"a\x00"'`)
	f.BoolVar(&n.hex, "hex", false, "type and show keys and values in hexadecimal")
}

// parse returns the bytes that an argument stands for. Without a flag, that is the text itself.
func (n Notation) parse(arg string) ([]byte, error) {
	switch {
	case n.hex && n.Quoted:
		return nil, console.Usagef("give either -hex or -quoted")
	case n.hex:
		b, err := hex.DecodeString(arg)
		if err != nil {
			return nil, console.Usagef("%.60q is not hexadecimal, with two digits for each byte",
				arg)
		}
		return b, nil
	case n.Quoted && strings.HasPrefix(arg, `"`):
		text, err := strconv.Unquote(arg)
		if err != nil {
			return nil, console.Usagef(`%.60q is not a quoted string, such as "a\x00\n"`, arg)
		}
		return []byte(text), nil
	}
	return []byte(arg), nil
}

// key is parse for a key or a prefix. An empty one would stand for all keys.
func (n Notation) key(arg string) ([]byte, error) {
	b, err := n.parse(arg)
	if err != nil {
		return nil, err
	}
	if len(b) == 0 {
		return nil, console.Usagef("a key is empty")
	}
	return b, nil
}

// Prefixes parses arguments that are prefixes of keys.
func (n Notation) Prefixes(args []string) (all []admin.KeyPrefix, _ error) {
	for _, arg := range args {
		p, err := n.key(arg)
		if err != nil {
			return nil, err
		}
		all = append(all, inBothLayouts(p)...)
	}
	return all, nil
}

// inBothLayouts lets a prefix of the records of all tables select them whether or not a table is
// partitioned. Otherwise an export or a deletion of a tenant would miss some tables in silence.
func inBothLayouts(p admin.KeyPrefix) []admin.KeyPrefix {
	const records = admin.TableRoot + "*/r/"
	id, ok := strings.CutPrefix(string(p), records)
	id = keypart.Untagged(id)
	if !ok || id == "" {
		return []admin.KeyPrefix{p}
	}
	return []admin.KeyPrefix{[]byte(records + id), []byte(records + keypart.Tagged(id))}
}

// Show returns bytes as one printable field. They are in quotes unless they can be taken literally.
func (n Notation) Show(b []byte) string {
	switch {
	case n.hex:
		return hex.EncodeToString(b)
	case len(b) > 0 && b[0] != '"' && b[0] != ' ' && b[len(b)-1] != ' ' && source.IsText(b) &&
		!bytes.ContainsAny(b, "\t\n"):
		return string(b)
	}
	return strconv.Quote(string(b))
}

// Brief is Show for a message.
func (n Notation) Brief(b []byte) string {
	if len(b) > 200 {
		return n.Show(b[:200]) + "…"
	}
	return n.Show(b)
}

// entryFormat has the flags that say how entries are printed.
type entryFormat struct {
	Notation
	json, long, keysOnly bool
}

func (l *entryFormat) define(f *flag.FlagSet) {
	l.Notation.Define(f)
	f.BoolVar(&l.json, "json", false, "print JSON Lines, as export does, with versions")
	f.BoolVar(&l.long, "long", false, "also print the version and the expiry")
}

// print prints an entry as one line: the first fields, and then what the flags ask for.
func (l entryFormat) print(w io.Writer, e admin.Entry, fields ...string) error {
	if l.json {
		return source.WriteLine(w, e, !l.keysOnly)
	}
	if l.long {
		fields = append(fields, versionOf(e), expiryOf(e))
	}
	if !l.keysOnly && !e.Deleted {
		fields = append(fields, l.Show(e.Value))
	}
	_, err := fmt.Fprintln(w, strings.Join(fields, "\t"))
	return err
}

func versionOf(e admin.Entry) string { return console.Escape(cmp.Or(e.Version, "-")) }

func expiryOf(e admin.Entry) string {
	if e.Expires == 0 {
		return "never"
	}
	return source.FormatTime(e.Expires)
}
