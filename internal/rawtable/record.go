package rawtable

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv/internal/admin"
)

// ErrFormat means that a key or a value is not what package kvtable writes.
var ErrFormat = errors.New("it is no record of a table, in a format that this release knows")

// Table is the prefix of a table's keys.
type Table string

// Locate returns the table of a key, and the ID if the key is that of a record.
func Locate(key []byte) (t Table, id string) {
	rest, ok := bytes.CutPrefix(key, []byte(admin.TableRoot))
	name, rest, named := bytes.Cut(rest, []byte("/"))
	if !ok || !named {
		return "", ""
	}
	if rest, ok = bytes.CutPrefix(rest, []byte("r/")); ok {
		id = string(rest)
	}
	return Table(admin.TableRoot + string(name) + "/"), id
}

// Record is a decoded record.
type Record struct {
	Data    []byte // the encoded value
	version string
	indexed []indexed
}

// indexed is what a record has in one index.
type indexed struct {
	number          int
	keys            []string
	claimed, marked bool
}

// Decode decodes the value of a record's key.
func Decode(value []byte) (r Record, err error) {
	head, data, whole := bytes.Cut(value, []byte(" $ "))
	words := strings.Split(string(head), " ")
	if !whole || len(words) < 2 || words[0] != "1" {
		return r, ErrFormat
	}
	r.version, r.Data = words[1], data
	_, err = strconv.Atoi(r.version)
	for _, word := range words[2:] {
		number, begins := strings.CutPrefix(word, "$")
		switch last := len(r.indexed) - 1; {
		case err != nil || !begins && (last < 0 || word == ""):
			return r, ErrFormat
		case begins:
			var x indexed
			number, x.marked = strings.CutSuffix(number, "m")
			number, x.claimed = strings.CutSuffix(number, "u")
			x.number, err = strconv.Atoi(number)
			r.indexed = append(r.indexed, x)
		default:
			r.indexed[last].keys = append(r.indexed[last].keys, word)
		}
	}
	if err != nil {
		return r, ErrFormat
	}
	return r, nil
}

func (r Record) encode() []byte {
	b := []byte("1 " + r.version)
	for _, x := range r.indexed {
		if b = strconv.AppendInt(append(b, " $"...), int64(x.number), 10); x.claimed {
			b = append(b, 'u')
		}
		if x.marked {
			b = append(b, 'm')
		}
		for _, key := range x.keys {
			b = append(append(b, ' '), key...)
		}
	}
	return append(append(b, " $ "...), r.Data...)
}

// in returns what the record has in an index. Its number is 0 if the record is not in it.
func (r Record) in(number int) indexed {
	for _, x := range r.indexed {
		if x.number == number {
			return x
		}
	}
	return indexed{}
}

// Marked reports whether the record waits for a program to index it.
func (r Record) Marked() bool {
	return slices.ContainsFunc(r.indexed, func(x indexed) bool { return x.marked })
}

// Is reports whether a value is this very record.
func (r Record) Is(value []byte) bool { return bytes.Equal(r.encode(), value) }

// SameValue reports whether two records differ only in their indexes.
func (r Record) SameValue(o Record) bool {
	return r.version == o.version && bytes.Equal(r.Data, o.Data)
}

// Schema lists the indexes that writers must keep.
type Schema []index

type index struct {
	Name            string
	Number          int
	Unique, Dropped bool
}

var validName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,100}$`)

// SchemaKey returns the key of one copy of the schema. All copies change in one transaction.
func (t Table) SchemaKey() []byte { return []byte(t + "s/{0}") }

// DecodeSchema decodes the value of SchemaKey, which is empty in a table without indexes.
func DecodeSchema(value []byte) (Schema, error) {
	var stored struct {
		Format  int
		Indexes Schema
	}
	odd := func(x index) bool { return !validName.MatchString(x.Name) }
	if len(value) > 0 && (json.Unmarshal(value, &stored) != nil || stored.Format != 1) ||
		slices.ContainsFunc(stored.Indexes, odd) {
		return nil, errors.New("the table's list of indexes is in no format that this " +
			"release knows")
	}
	return slices.DeleteFunc(stored.Indexes, func(x index) bool { return x.Dropped }), nil
}

// Names returns the names of the indexes by their numbers, which differ between clusters.
func (s Schema) Names() map[int]string {
	names := map[int]string{}
	for _, x := range s {
		names[x.Number] = x.Name
	}
	return names
}
