//go:build heavy

package sqlengine

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var must = testkit.Must

// store is a Source with the entries that tables would have written.
type store struct {
	entries     []admin.Entry
	partitioned bool
	exports     int // requests for records
	sent        int // records
}

func (st *store) read(_ context.Context, q admin.Query, f func(admin.Page) error) error {
	slices.SortStableFunc(st.entries, func(a, b admin.Entry) int {
		return bytes.Compare(a.Key, b.Key)
	})
	var page admin.Page
	for _, e := range st.entries {
		if q.Covers(e.Key) {
			page.Add(e)
		}
	}
	if q.Export {
		st.exports++
		st.sent += len(page.List)
	}
	return f(page)
}

// started returns what a table stores when a program starts with a type.
func started[T any](a format.Accepted, version int, upgrades bool) format.Accepted {
	t := reflect.TypeFor[T]()
	own := jsonvalue.NewType(jsonvalue.FieldsOf(t), version, upgrades).
		WithExact(jsonvalue.ExactFieldsOf(t))
	a.Start(own, nil)
	a.Describe(own, t)
	return a
}

func (st *store) accept(table string, a format.Accepted) {
	st.entries = append(st.entries, admin.Entry{Key: layoutOf(table).Accepted(), Value: a.Encode()})
}

func declare[T any](st *store, table string) {
	st.accept(table, started[T](format.Accepted{}, 0, false))
}

// put adds a record. A string is its data, and any other value is encoded.
func (st *store) put(table string, value any, id ...any) { st.putVersion(table, 0, value, id...) }

func (st *store) putVersion(table string, version int, value any, id ...any) {
	data, _ := json.Marshal(value)
	if text, isText := value.(string); isText {
		data = []byte(text)
	}
	var key []byte
	for _, field := range id {
		key = keypart.Append(key, field)
	}
	layout := layoutOf(table)
	layout.Partitioned = st.partitioned
	st.entries = append(st.entries, admin.Entry{Key: layout.Record(string(key)),
		Value: layout.Encode(&format.Record{Version: version, Data: data})})
}

// query returns the rows of a SELECT, with "|" between their values and "; " between them.
func query(ctx context.Context, o Options, text string) (string, error) {
	s, err := Prepare(ctx, text, o)
	if err != nil {
		return "", err
	}
	defer s.Close()
	if err := s.Copy(ctx); err != nil {
		return "", err
	}
	var rows []string
	columns := s.Columns()
	for row, err := range s.Rows(ctx) {
		if err != nil {
			return strings.Join(rows, "; "), err
		}
		var cells []string
		for i, value := range row {
			cells = append(cells, Show(value, columns[i].Kind))
		}
		rows = append(rows, strings.Join(cells, "|"))
	}
	return strings.Join(rows, "; "), nil
}

// expect runs statements. A result that begins with "!" is a part of an error, before any row.
func expect(t *testing.T, o Options, results map[string]string) {
	t.Helper()
	for text, want := range results {
		got, err := query(t.Context(), o, text)
		words, fails := strings.CutPrefix(want, "!")
		if fails && got == "" && strings.Contains(fmt.Sprint(err), words) {
			continue
		}
		if got != want || err != nil {
			t.Errorf("%s\n got: %s, %v\nwant: %s", text, got, err, want)
		}
	}
}
