package format

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table/keypart"
)

// Root is what the keys of all tables begin with.
const Root = "kvtable/"

// What follows the prefix of a table.
const (
	recordsPart  = "r/"
	entriesPart  = "i/"
	claimsPart   = "u/"
	marksPart    = "m/"
	countersPart = "c/"
	markersPart  = "d/"
)

// Layout makes the keys of one table.
type Layout struct {
	Prefix      string // Root, the table's name, and a slash
	Partitioned bool   // the first part of each ID and index key is its hash tag
}

// Locate returns the table of a key, or the zero Layout. If the key is that of a record, it also
// returns the ID. Only such a key tells whether the table is partitioned.
func Locate(key []byte) (l Layout, id string) {
	rest, ok := bytes.CutPrefix(key, []byte(Root))
	name, rest, named := bytes.Cut(rest, []byte("/"))
	if !ok || !named {
		return l, ""
	}
	if stored, isRecord := bytes.CutPrefix(rest, []byte(recordsPart)); isRecord {
		id = string(stored)
	}
	return Layout{Root + string(name) + "/", keypart.IsTagged(id)}, keypart.Untagged(id)
}

// Name returns the name of the table.
func (l Layout) Name() string { return l.Prefix[len(Root) : len(l.Prefix)-1] }

// Records returns the prefix of the records.
func (l Layout) Records() string { return l.Prefix + recordsPart }

// Entries returns the prefix of an index's entries.
func (l Layout) Entries(index string) string { return l.Prefix + entriesPart + index + "/" }

// Claims returns the prefix of a unique index's claims.
func (l Layout) Claims(index string) string { return l.Prefix + claimsPart + index + "/" }

// AllMarks returns the prefix of the marks of all indexes.
func (l Layout) AllMarks() string { return l.Prefix + marksPart }

// Marks returns the prefix of an index's marks.
func (l Layout) Marks(index string) string { return l.AllMarks() + index + "/" }

// PrefixesOf returns the prefixes of the keys that go when an index or a sum is dropped.
func (l Layout) PrefixesOf(index string) []string {
	return []string{l.Entries(index), l.Claims(index), l.Marks(index), l.Counters(index)}
}

// Stored returns an ID or an index key, or its beginning, as it follows one of the prefixes.
// keypart.Untagged is the way back.
func (l Layout) Stored(key string) string {
	if l.Partitioned {
		return keypart.Tagged(key)
	}
	return key
}

// Place is where a record stands in an index. The space sorts below every part, so equal keys sort
// by ID, and before longer keys.
func (l Layout) Place(key, id string) string { return l.Stored(key) + " " + id }

// ParsePlace undoes Place. Of what Stored returns, it finds only the key.
func ParsePlace(place string) (key, id string) {
	key, id, _ = strings.Cut(place, " ")
	return keypart.Untagged(key), id
}

// IDAt is ParsePlace for a caller that needs only the ID.
func IDAt(place string) string {
	_, id, _ := strings.Cut(place, " ")
	return id
}

// Record returns the key of a record.
func (l Layout) Record(id string) []byte {
	return l.appendRecord(make([]byte, 0, l.recordSize(id)), id)
}

// RecordKeys returns the keys of several records, which share one buffer.
func (l Layout) RecordKeys(count int, id func(int) string) [][]byte {
	size := 0
	for i := range count {
		size += l.recordSize(id(i))
	}
	keys := make([][]byte, count)
	b := make([]byte, 0, size)
	for i := range keys {
		b = l.appendRecord(b[len(b):], id(i))
		keys[i] = slices.Clip(b)
	}
	return keys
}

// braces is by how much a hash tag makes most keys longer.
const braces = len("{}")

func (l Layout) recordSize(id string) int {
	return len(l.Prefix) + len(recordsPart) + braces + len(id)
}

func (l Layout) appendRecord(b []byte, id string) []byte {
	return l.appendStored(append(append(b, l.Prefix...), recordsPart...), id)
}

func (l Layout) appendStored(b []byte, key string) []byte {
	if l.Partitioned {
		return keypart.AppendTagged(b, key)
	}
	return append(b, key...)
}

// inIndex returns a key under one of the prefixes of an index, with room for more bytes.
func (l Layout) inIndex(part, index, key string, more int) []byte {
	b := make([]byte, 0, len(l.Prefix)+len(part)+len(index)+len("/")+braces+len(key)+more)
	b = append(append(append(b, l.Prefix...), part...), index...)
	return l.appendStored(append(b, '/'), key)
}

// Entry exists for each key that a record has in an index.
func (l Layout) Entry(index, key, id string) []byte {
	return append(append(l.inIndex(entriesPart, index, key, len(" ")+len(id)), ' '), id...)
}

// Claim holds the ID of the record that has a key of a unique index.
func (l Layout) Claim(index, key string) []byte { return l.inIndex(claimsPart, index, key, 0) }

// Mark says that a program without the index has written the record.
func (l Layout) Mark(index, id string) []byte { return l.inIndex(marksPart, index, id, 0) }

// Built holds the number of an index that may answer queries. It sorts before the marks, so that
// one scan reads both. An index for which Schema.Flags holds has no such key.
func (l Layout) Built(index string) []byte { return []byte(l.Marks(index)) }

// Progress holds the ID of the last record that a build has passed, as it is stored.
func (l Layout) Progress(x Index) []byte {
	return fmt.Appendf(nil, "%sb/%s/%d/%t", l.Prefix, x.Name, x.Number, x.Unique)
}

// Request asks the programs that use the table to build and check its indexes. It is empty until
// one has failed to, and then holds the error. It lies among the marks, which they watch.
func (l Layout) Request() []byte { return []byte(l.AllMarks()) }

// Checker exists while a program works on the Request, or checks the table unasked.
func (l Layout) Checker() []byte { return []byte(l.Prefix + "b/checker") }

// AllSchemas returns the prefix of the copies of the schema.
func (l Layout) AllSchemas() []byte { return []byte(l.Prefix + "s/") }

// shardTags has, for each shard, the lowest number that puts a key there as its hash tag.
var shardTags = func() (tags [cluster.NumShards]string) {
	for number, left := 0, len(tags); left > 0; number++ {
		tag := "{" + strconv.Itoa(number) + "}"
		if shard := cluster.KeySlot([]byte(tag)).Shard(); tags[shard] == "" {
			tags[shard] = tag
			left--
		}
	}
	return tags
}()

// Schemas returns, for each shard, the key of its copy of the schema.
func (l Layout) Schemas() [][]byte {
	keys := make([][]byte, len(shardTags))
	for shard := range keys {
		keys[shard] = l.SchemaIn(cluster.Shard(shard))
	}
	return keys
}

// SchemaBeside returns the key of the schema's copy in the shard of a key.
func (l Layout) SchemaBeside(key []byte) []byte { return l.SchemaIn(cluster.KeySlot(key).Shard()) }

// SchemaIn returns the key of the schema's copy in a shard.
func (l Layout) SchemaIn(shard cluster.Shard) []byte {
	return []byte(l.Prefix + "s/" + shardTags[shard])
}

// AnySchema returns the key of one copy of the schema, always the same.
func (l Layout) AnySchema() []byte { return []byte(l.Prefix + "s/{0}") }
