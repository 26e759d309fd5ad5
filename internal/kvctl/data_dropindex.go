package kvctl

import (
	"context"
	"fmt"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/tableformat"
)

func dropIndexCommand() command {
	return command{
		name: "drop-index", args: "TABLE INDEX", min: 2, max: 2,
		online: true, asks: true, onKeys: true,
		summary: "remove an index, a sum or a search that no program declares",
		about: `It does what DropIndex of package kvtable does. Writers stop keeping the index,
and its entries are deleted. The records stay. kvctl cannot see what your
programs declare, so it asks first. If the command is interrupted, repeat it.
The exit status is 4 if the table has never had such an index.`,
		examples: "kvctl drop-index users by_age",
		setup:    noFlags(dropIndex),
	}
}

func dropIndex(ctx context.Context, c *console, args []string) error {
	for _, name := range args {
		if !tableformat.IsName(name) {
			return usagef("%.100q is no name of a table or an index", name)
		}
	}
	table := tableNamed(args[0])
	name := args[1]
	d, err := connectData(ctx, c)
	if err != nil {
		return err
	}
	found, err := d.readAll(ctx, c, admin.Query{Key: table.AnySchema()})
	if err != nil {
		return err
	}
	var schema tableformat.Schema
	if len(found) > 0 {
		schema, err = tableformat.DecodeSchema(found[0].Value)
		if err != nil {
			return fmt.Errorf("cannot read the list of the indexes of table %s: %w", args[0], err)
		}
	}
	x := schema.Named(name)
	if words := schema.Named(tableformat.NewWordsIndex(name)); !x.Kept() && words.Number != 0 {
		x = words // the name is that of a search
	}
	if x.Number == 0 {
		c.complain(fmt.Sprintf("table %s has no index %s; `kvctl tables` lists them",
			args[0], name))
		return exitLacking
	}
	if !x.Dropped {
		if err := c.confirm(ctx, dropWarning(args[0], x)...); err != nil {
			return err
		}
	}
	w := admin.Write{Action: admin.DropIndex}
	w.Add(admin.Entry{Key: []byte(table.Prefix), Value: []byte(name)})
	for {
		o, err := d.writeWithRetry(ctx, c, w)
		if err != nil {
			return err
		}
		if o.Done > 0 {
			_, err = fmt.Fprintf(c.errs, "Dropped: %s of table %s\n", name, args[0])
			return err
		}
		fmt.Fprintln(c.errs, "The index is still being dropped.")
	}
}

func dropWarning(table string, x tableformat.Index) []string {
	name := x.Name
	if search, ok := x.Search(); ok {
		name = "the search " + search
	}
	text := []string{fmt.Sprintf("This removes %s from table %s. kvctl cannot see what your "+
		"programs declare. If one still declares it, its queries of it fail, and its next Prepare "+
		"builds it again from all records.", name, table)}
	if x.Unique {
		text = append(text, "The index is unique. Nothing keeps two records from having the same "+
			"key any more, and a program that declares it may be unable to write.")
	}
	return text
}
