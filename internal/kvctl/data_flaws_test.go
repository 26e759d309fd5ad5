//go:build heavy

package kvctl

import (
	"encoding/json"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/kvtable"
)

func TestAnExportPassesOverAFlawedRecordAndAnEditReplacesIt(t *testing.T) {
	type event struct {
		ID   string
		Body json.RawMessage
	}
	bodies := map[string]string{"latin": "\"K\xf6ln\"", "half": `"\ud83d"`,
		"twice": `{"a":1,"a":2}`}
	alone(t, func(d *desk, n *kv.Node) {
		events := kvtable.New("events", func(e event) kvtable.Key { return kvtable.K(e.ID) })
		d.must(events.Prepare(d.Context(), n))
		loadAll(d, n, events, event{ID: "a"}, event{ID: "z"})
		for id, body := range bodies { // as an earlier release has stored them
			d.must(n.Set(d.Context(), data.TableNamed("events").Record(kvtable.K(id).String()),
				[]byte(`1 0 $ {"ID":"`+id+`","Body":`+body+`}`)))
		}
		d.kvctl("export -records -out some", 4, "r/latin# is left out", `a string at "/Body"`,
			`"/Body/a" twice`, "lacks such records: 3", "Exported: 2")
		d.hasLines("some", "events.jsonl:2")

		d.kvctl(`set -record kvtable/events/r/a# {"ID":"a","Body":"\ud83d"}`, 1,
			"nothing was changed", "pair")

		for id := range bodies {
			d.edits("events "+id, `{"ID":"`+id+`","Body":{"a":2}}`, 0, "Changed in record")
		}
		d.kvctl("export -records -out all", 0, "Exported: 5")
	})
}
