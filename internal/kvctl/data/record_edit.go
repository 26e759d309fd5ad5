package data

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/source"
	"github.com/hessonite/kv/internal/table/format"
)

func RecordEditCommand() console.Command {
	return console.Command{
		Name: "record edit", Args: "TABLE PART...", Min: 2, Max: -1,
		Online: true, Asks: true, OnKeys: true,
		Summary: "change a record, through the service",
		About: `It opens the record's JSON in $VISUAL or $EDITOR, or takes the whole new value
from -file. The service stores that with Put, so indexes, sums and foreign keys
hold. It refuses if the record has changed meanwhile, if the ID would change, if
its expiry would be past, or for a field that its type lacks. kvctl then names
the file that has your text. Delete its directory when you are done. If the
record needs Upgrade, write the text for its old version.

kvctl asks before it erases a field, sets one to null, rounds a number, or lets
the record expire earlier.

A file may be older than the record. To be safe, give -if-version with what
` + "`kvctl record get -long`" + ` has shown.` + aboutOrders + aboutParts,
		Examples: `kvctl record edit subscribers acme 1603
kvctl record edit -file ann.json users red ann`,
		Setup: func(f *flag.FlagSet) console.Action {
			var j recordEditJob
			f.Func("file", "take the value from `FILE`; - is the standard input",
				console.NonEmpty(&j.file))
			defineIfVersion(f, &j.ifVersion)
			return j.run
		},
	}
}

// recordEditJob is one run of the command record edit.
type recordEditJob struct {
	file      string
	ifVersion *kv.Version

	draft  draft
	record *foundRecord // nil until it is found, and if it has changed since
}

func (j *recordEditJob) run(ctx context.Context, c *console.Console, args []string) error {
	name, err := parseRecordName(args)
	if err != nil {
		return err
	}
	if j.file == "" && editorOf(c) == "" {
		return console.Usagef("set EDITOR, or give -file")
	}
	if j.file != "" {
		if err := j.draft.read(ctx, c, j.file); err != nil {
			return err
		}
	}
	err = j.edit(ctx, c, name)
	if err == nil || j.draft.content == nil {
		return errors.Join(err, j.draft.discard())
	}
	// The cause comes first, and the way on last.
	status := c.Exit(RecordEditCommand(), err)
	c.Complain(j.keepDraft(c))
	return console.ExitStatus(status)
}

// edit gets the new text of a record, asks about doubtful changes, and sends it.
func (j *recordEditJob) edit(ctx context.Context, c *console.Console, name recordName) error {
	r, err := new(Origin).find(ctx, c, name)
	if err != nil {
		return err
	}
	now, _ := cluster.ParseVersion(r.entry.Version)
	if j.ifVersion != nil && *j.ifVersion != now {
		return fmt.Errorf("nothing was changed: the record is at version %s", versionOf(r.entry))
	}
	before := jsontext.Value(r.Data).Clone()
	if before.Format(jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true)) != nil {
		return errors.New("nothing was changed: the record is no JSON. If the table has its own " +
			"codec, give the encoded value to `kvctl set -record -file`")
	}
	j.record = r
	if err := confirmOldVersion(ctx, c, r); err != nil {
		return err
	}
	if j.file == "" {
		if err := j.draft.edit(c, string(source.JSON(before))); err != nil {
			return err
		}
	}
	after, err := recordIn(j.draft.content)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	changed := changedFields(before, after)
	// The comparison does not see a flaw. But an editor that was closed unused must change nothing.
	isMeant := j.file != "" || !slices.Equal(before, after)
	if changed == nil && isMeant && !jsonvalue.IsSound(r.Data) {
		changed = []string{"its value"}
	}
	if changed == nil {
		c.Complain("nothing was changed: the text is what the record has")
		return nil
	}
	doubts := describeDamage(before, after)
	if lost, added := compareFields(before, after); lost != nil {
		doubts = append(doubts, describeFields(lost, added)...)
	}
	if doubts != nil {
		if err := c.Confirm(ctx, doubts...); err != nil {
			return err
		}
	}
	if err := j.send(ctx, c, after); err != nil {
		return err
	}
	fmt.Fprintf(c.Errs, "Changed in %s: %s\n", r, console.Escape(someFields(changed)))
	return nil
}

// confirmOldVersion asks before the operator writes cents into a record that counts euros.
func confirmOldVersion(ctx context.Context, c *console.Console, r *foundRecord) error {
	highest := r.versions.highest[r.table.Name()]
	if r.Version == highest {
		return nil
	}
	return c.Confirm(ctx, fmt.Sprintf("The record has version %d, and its table version %d. The "+
		"service takes your text for version %[1]d, and upgrades it. So use the fields and the "+
		"units of version %[1]d.", r.Version, highest))
}

// send has the service store the value, unless the record has changed since it was read.
func (j *recordEditJob) send(ctx context.Context, c *console.Console, value []byte) error {
	d, err := client.ConnectData(ctx, c)
	if err != nil {
		return err
	}
	references, err := ReadReferences(ctx, c, d)
	if err != nil {
		return err
	}
	r := j.record
	order := format.Order{Action: format.Edit, Was: r.Digest(), Value: string(value)}
	for _, ref := range references {
		if ref.Table == r.table.Name() {
			order.References = append(order.References, ref.Index)
		}
	}
	answer, err := sendOrder(ctx, c, d, r, order)
	if err != nil {
		return err
	}
	if answer.Shortens { // only the service can tell, because it has Options.Expires
		if err := c.Confirm(ctx, "With this text, "+answer.Refusal+"."); err != nil {
			return err
		}
		order.Shorten = true
		answer, err = sendOrder(ctx, c, d, r, order)
		if err != nil {
			return err
		}
	}
	if answer.Changed || answer.Missing {
		j.record = nil
	}
	return errorOfAnswer(c, answer)
}

// keepDraft says where the operator's text is. It offers to send that again only to the same
// record, because the text would undo what others have changed since.
func (j *recordEditJob) keepDraft(c *console.Console) string {
	path, err := j.draft.keep(c)
	if err != nil {
		return fmt.Sprintf("your text could not be kept in a file (%v); it was:\n%s", err,
			j.draft.content)
	}
	text := "your text is in " + path
	if j.draft.dir != "" {
		text += "; delete its directory when you are done"
	}
	if r := j.record; r != nil {
		text += fmt.Sprintf("\nto send it again: kvctl record edit -file %s -if-version %s %s %s",
			admin.Quote(path), admin.Quote(r.entry.Version), r.table.Name(), typedID(r.ID, true))
	}
	return text
}

// changedFields returns the outermost fields in which two JSON values differ. Both are minimal.
func changedFields(before, after []byte) (names []string) {
	var a, b map[string]jsontext.Value
	if json.Unmarshal(before, &a) != nil || json.Unmarshal(after, &b) != nil || a == nil ||
		b == nil {
		a = map[string]jsontext.Value{"its value": before}
		b = map[string]jsontext.Value{"its value": after}
	}
	both := maps.Clone(a)
	maps.Copy(both, b)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		if !slices.Equal(a[name], b[name]) {
			names = append(names, fmt.Sprintf("%.100s", name))
		}
	}
	return names
}
