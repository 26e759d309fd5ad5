package data

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
)

const aboutOrders = `

One running program that has prepared the table does the work, at most once.
One that lacks an index or a field first leaves it to the others for 2 s. If
none takes it within 10 s, nothing changes, and the exit status is 1. It is 3 if
one has taken it, and has not finished. The others are those of record get. If
kvctl is killed, its request expires after 30 s.`

func RecordDeleteCommand() console.Command {
	return console.Command{
		Name: "record delete", Args: "TABLE PART...", Min: 2, Max: -1,
		Online: true, Asks: true, OnKeys: true,
		Summary: "delete a record and its cascade, through the service",
		About: `It says how many records of each table would go, and asks. That count stops at
100,000, and what refers to the record by the time you agree goes too. It obeys
foreign keys as the service does, so Restrict stops it. A large cascade goes in
steps, and the record itself last. If that is interrupted, repeat the command.` +
			aboutOrders + aboutParts,
		Examples: "kvctl record delete subscribers acme 1603",
		Setup:    console.NoFlags(deleteRecord),
	}
}

func deleteRecord(ctx context.Context, c *console.Console, args []string) error {
	name, err := parseRecordName(args)
	if err != nil {
		return err
	}
	r, err := new(Origin).find(ctx, c, name)
	if err != nil {
		return err
	}
	orders, err := ConnectOrders(ctx, c, r.table)
	if err != nil {
		return err
	}
	preview, err := orders.sendFor(ctx, r.Record, format.Order{Action: format.Preview})
	if err != nil {
		return err
	}
	if err := errorOfAnswer(c, preview); err != nil {
		return err
	}
	if err := c.Confirm(ctx, describeDeletion(r, preview)...); err != nil {
		return err
	}
	answer, err := orders.sendFor(ctx, r.Record, format.Order{Action: format.Delete})
	if err != nil {
		return err
	}
	if err := errorOfAnswer(c, answer); err != nil {
		return err
	}
	_, err = fmt.Fprintln(c.Errs, "Deleted:", r)
	return err
}

// describeDeletion returns what the operator reads before a record and its cascade go.
func describeDeletion(r *foundRecord, preview format.Answer) []string {
	text := []string{fmt.Sprintf("This deletes %s:", r), "  " + Shorten(showValue(r.Data), 300)}
	if e := preview.Effects; len(e) == 1 && e[0].Deleted == 1 && e[0].Detached == 0 {
		return append(text, "No other record refers to it.")
	}
	return append(text, DescribeCascade(preview.Effects, preview.Capped)...)
}

// DescribeCascade returns the paragraphs that count a deletion's records by table.
func DescribeCascade(effects []format.Effect, capped bool) (text []string) {
	rows := [][]string{{"TABLE", "DELETED", "DETACHED"}}
	detaches := false
	for _, e := range effects {
		deleted := strconv.Itoa(e.Deleted)
		detached := ""
		if capped {
			deleted = "at least " + deleted
		}
		if e.Detached > 0 {
			detached = strconv.Itoa(e.Detached)
			detaches = true
		}
		rows = append(rows, []string{e.Table, deleted, detached})
	}
	text = append(text, "With its cascade, that is:")
	for _, line := range console.FormatTable(rows) {
		text = append(text, "  "+strings.TrimSpace(line))
	}
	if detaches {
		text = append(text, "A detached record stays, and loses its reference.")
	}
	if capped {
		text = append(text, "The cascade is too large to count. It may also detach more records.")
	}
	return text
}
