package load

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/table/format"
)

// kvctl writes a record without looking for its parents. So afterwards it asks the service how many
// records refer to one that does not exist.

// checkReferences returns a sentence for each table with a reference from or to one of the changed
// tables. Those have their last request for a check, or nil, by their names.
func checkReferences(
	ctx context.Context, c *console.Console, d *client.Data, changed map[string]*checkRequest,
) (text []string, _ error) {
	names, err := referringTables(ctx, c, d, changed)
	if err != nil {
		return nil, err
	}
	requests := maps.Clone(changed)
	silent := false
	for _, r := range changed {
		silent = silent || (r != nil && !r.answered)
	}
	var asked []*checkRequest
	for _, name := range names {
		if requests[name] != nil {
			continue
		}
		r, err := requestCheck(ctx, c, d, data.TableNamed(name))
		if err != nil {
			return nil, err
		}
		if silent {
			r.giveUp = time.Now().Add(shortPatience)
		}
		requests[name] = r
		asked = append(asked, r)
	}
	for _, r := range asked {
		if err := awaitCheck(ctx, c, d, r); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		answer, err := d.ReadAll(ctx, c, admin.Query{Key: data.TableNamed(name).Orphans()})
		if err != nil {
			return nil, err
		}
		text = append(text, describeOrphans(requests[name], answer))
	}
	return text, nil
}

// referringTables returns the sorted names of the tables whose references may dangle now.
func referringTables(
	ctx context.Context, c *console.Console, d *client.Data, changed map[string]*checkRequest,
) (names []string, _ error) {
	if len(changed) == 0 {
		return nil, nil
	}
	references, err := data.ReadReferences(ctx, c, d)
	if err != nil {
		return nil, err
	}
	for _, r := range references {
		_, childChanged := changed[r.Table]
		_, parentChanged := changed[r.Parent.Name()]
		if childChanged || parentChanged {
			names = append(names, r.Table)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// describeOrphans returns a sentence about the answer to a request. It takes no answer to an
// earlier one, because a program that lacks the references checks the table without leaving one.
func describeOrphans(r *checkRequest, answer []admin.Entry) string {
	var found format.Orphans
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
