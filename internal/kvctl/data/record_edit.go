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

A file may be older than the record, so kvctl shows the fields that it changes,
and asks. In a script, give -if-version with the version that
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
	if j.file != "" && j.ifVersion == nil {
		doubts = append(describeChanges(r, before, after, changed), doubts...)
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
	answer, err := sendEdit(ctx, c, j.record.table, j.record.Record, value)
	if err != nil {
		return err
	}
	if answer.Changed || answer.Missing {
		j.record = nil
	}
	return errorOfAnswer(c, answer)
}

// sendEdit returns the service's answer to a new value of a record. It asks before the record
// would expire earlier.
func sendEdit(
	ctx context.Context, c *console.Console, table format.Layout, r *format.Record, value []byte,
) (format.Answer, error) {
	orders, err := ConnectOrders(ctx, c, table)
	if err != nil {
		return format.Answer{}, err
	}
	order := format.Order{Action: format.Edit, Was: r.Digest(), Value: string(value)}
	answer, err := orders.sendFor(ctx, r, order)
	if err != nil {
		return answer, err
	}
	if !answer.Shortens { // only the service can tell, because it has Options.Expires
		return answer, nil
	}
	if err := c.Confirm(ctx, "With this text, "+answer.Refusal+"."); err != nil {
		return answer, err
	}
	order.Shorten = true
	return orders.sendFor(ctx, r, order)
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

// describeChanges returns what the operator reads before a file replaces a record. The file may
// be older than the record, and so undo what others have written.
func describeChanges(r *foundRecord, before, after []byte, changed []string) []string {
	a, b := outermostFields(before, after)
	text := []string{fmt.Sprintf("This changes %s:", r)}
	show := func(value jsontext.Value) string {
		if value == nil {
			return "nothing"
		}
		return Shorten(string(value), 100)
	}
	for _, name := range changed {
		text = append(text, fmt.Sprintf("  %s: from %s to %s", name, show(a[name]), show(b[name])))
	}
	return append(text, "If you have not made one of these changes, the record has changed since "+
		"you saved it. -if-version finds that out without asking.")
}

// Shorten returns a text that ends with an ellipsis after at most that many characters.
func Shorten(text string, characters int) string {
	if short := fmt.Sprintf("%.*s", characters, text); short != text {
		return short + "…"
	}
	return text
}

// outermostFields returns the members of two JSON values. Unless both are objects, each is one.
func outermostFields(before, after []byte) (a, b map[string]jsontext.Value) {
	if json.Unmarshal(before, &a) != nil || json.Unmarshal(after, &b) != nil || a == nil ||
		b == nil {
		a = map[string]jsontext.Value{"its value": before}
		b = map[string]jsontext.Value{"its value": after}
	}
	return a, b
}

// changedFields returns the outermost fields in which two JSON values differ. Both are minimal.
func changedFields(before, after []byte) (names []string) {
	a, b := outermostFields(before, after)
	both := maps.Clone(a)
	maps.Copy(both, b)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		if !slices.Equal(a[name], b[name]) {
			names = append(names, fmt.Sprintf("%.100s", name))
		}
	}
	return names
}
