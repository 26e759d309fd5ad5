package data

import (
	"context"
	"fmt"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
)

func DropIndexCommand() console.Command {
	return console.Command{
		Name: "drop-index", Args: "TABLE INDEX", Min: 2, Max: 2,
		Online: true, Asks: true, OnKeys: true,
		Summary: "remove an index, a sum or a search that no program declares",
		About: `It does what DropIndex of package kvtable does. Writers stop keeping the index,
and its entries are deleted. The records stay. kvctl cannot see what your
programs declare, so it asks first. If the command is interrupted, repeat it.
The exit status is 4 if the table has never had such an index.`,
		Examples: "kvctl drop-index users by_age",
		Setup:    console.NoFlags(dropIndex),
	}
}

func dropIndex(ctx context.Context, c *console.Console, args []string) error {
	for _, name := range args {
		if !format.IsName(name) {
			return console.Usagef("%.100q is no name of a table or an index", name)
		}
	}
	table := TableNamed(args[0])
	name := args[1]
	d, err := client.ConnectData(ctx, c)
	if err != nil {
		return err
	}
	found, err := d.ReadAll(ctx, c, admin.Query{Key: table.AnySchema()})
	if err != nil {
		return err
	}
	var schema format.Schema
	if len(found) > 0 {
		schema, err = format.DecodeSchema(found[0].Value)
		if err != nil {
			return fmt.Errorf("cannot read the list of the indexes of table %s: %w", args[0], err)
		}
	}
	x := schema.Named(name)
	if words := schema.Named(format.NewWordsIndex(name)); !x.Kept() && words.Number != 0 {
		x = words // the name is that of a search
	}
	if x.Number == 0 {
		c.Complain(fmt.Sprintf("table %s has no index %s; `kvctl tables` lists them",
			args[0], name))
		return console.ExitLacking
	}
	if !x.Dropped {
		if err := c.Confirm(ctx, dropWarning(args[0], x)...); err != nil {
			return err
		}
	}
	w := admin.Write{Action: admin.DropIndex}
	w.Add(admin.Entry{Key: []byte(table.Prefix), Value: []byte(name)})
	for {
		o, err := d.WriteWithRetry(ctx, c, w)
		if err != nil {
			return err
		}
		if o.Done > 0 {
			_, err = fmt.Fprintf(c.Errs, "Dropped: %s of table %s\n", name, args[0])
			return err
		}
		fmt.Fprintln(c.Errs, "The index is still being dropped.")
	}
}

func dropWarning(table string, x format.Index) []string {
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
