package kvctl

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/tableformat"
)

// kvctl obeys no references. So after it has written, it asks the service how many records refer to
// one that does not exist.

// checkReferences returns a sentence for each table with a reference from or to one of the changed
// tables. Those have their last request for a check, or nil, by their names.
func (d *dataClient) checkReferences(
	ctx context.Context, c *console, changed map[string]*checkRequest,
) (text []string, _ error) {
	names, err := d.referringTables(ctx, c, changed)
	if err != nil {
		return nil, err
	}
	requests, silent := maps.Clone(changed), false
	for _, r := range changed {
		silent = silent || r != nil && !r.answered
	}
	var asked []*checkRequest
	for _, name := range names {
		if requests[name] != nil {
			continue
		}
		r, err := d.requestCheck(ctx, c, tableNamed(name))
		if err != nil {
			return nil, err
		} else if silent {
			r.giveUp = time.Now().Add(shortPatience)
		}
		requests[name] = r
		asked = append(asked, r)
	}
	for _, r := range asked {
		if err := d.awaitCheck(ctx, c, r); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		answer, err := d.readAll(ctx, c, admin.Query{Key: tableNamed(name).Orphans()})
		if err != nil {
			return nil, err
		}
		text = append(text, describeOrphans(requests[name], answer))
	}
	return text, nil
}

// referringTables returns the sorted names of the tables whose references may dangle now.
func (d *dataClient) referringTables(
	ctx context.Context, c *console, changed map[string]*checkRequest,
) (names []string, _ error) {
	for name := range changed {
		t := tableNamed(name)
		references, err := d.readAll(ctx, c,
			admin.Query{Prefixes: []admin.KeyPrefix{[]byte(t.References())}})
		if err != nil {
			return nil, err
		}
		for _, e := range references {
			child, index := t.ParseReference(e.Key)
			if !tableformat.IsName(child) || slices.Contains(names, child) {
				continue
			}
			state, err := d.tableState(ctx, c, tableNamed(child))
			if err != nil {
				return nil, err
			} else if state.schema.Named(index).Kept() {
				names = append(names, child)
			}
		}
	}
	slices.Sort(names)
	return names, nil
}

// describeOrphans takes no answer to an earlier request. A program that lacks the references
// checks the table without leaving one.
func describeOrphans(r *checkRequest, answer []admin.Entry) string {
	var found tableformat.Orphans
	name := r.table.Name()
	if len(answer) == 0 || json.Unmarshal(answer[0].Value, &found) != nil ||
		found.Request != r.version.String() {
		return fmt.Sprintf("No running program has checked the references of table %s. Its method "+
			"Check counts the records that refer to a missing one.", name)
	}
	text := fmt.Sprintf("Records of table %s that refer to a missing record: %d", name, found.Count)
	if found.Count > 0 {
		text += ", such as " + strings.Join(found.First, " ")
	}
	return text
}
