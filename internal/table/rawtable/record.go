package rawtable

import (
	"github.com/hessonite/kv/internal/table/format"
)

// Decode decodes a record of any table. Its error is format.ErrFormat.
func Decode(key, value []byte) (*format.Record, error) {
	table, id := format.Locate(key)
	if id == "" {
		return nil, format.ErrFormat
	}
	return table.DecodeValue(key, value)
}

// IndexNames returns the names of the indexes in a copy of the schema by their numbers, which
// differ between clusters. It finds none in a schema that it cannot read, and an import then marks
// the records.
func IndexNames(schema []byte) map[int]string {
	s, _ := format.DecodeSchema(schema)
	return namesIn(s)
}

func namesIn(s format.Schema) map[int]string {
	names := map[int]string{}
	for _, x := range s.Indexes {
		if x.Kept() {
			names[x.Number] = x.Label()
		}
	}
	return names
}
