package data

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/source"
	"github.com/hessonite/kv/internal/table/format"
)

func TablesCommand() console.Command {
	return console.Command{
		Name: "tables", Args: "[TABLE...]", Max: -1, Online: true,
		Summary: "show the sizes, indexes and largest partitions of tables",
		About: `SIZE is that of the records and their index entries, in one copy. It is exact up
to 1,000 records, and the count up to a million. Beyond that, the command reads
only a part of a table, and marks its estimates with "about" or "over".

The exit status is 4 if a TABLE has no keys.`,
		Examples: "kvctl tables\nkvctl tables -json users",
		Setup: func(f *flag.FlagSet) console.Action {
			asJSON := f.Bool("json", false, "print JSON")
			return func(ctx context.Context, c *console.Console, names []string) error {
				all, err := measureTables(ctx, c, names)
				if err != nil {
					return err
				}
				switch {
				case *asJSON:
					_, err = fmt.Fprintf(c.Out, "%s\n", source.JSON(all))
				case len(all) > 0:
					_, err = fmt.Fprint(c.Out, tablesText(all))
				case len(names) == 0:
					c.Complain("there is no table")
				}
				if err != nil {
					return err
				}
				return reportMissingTables(c, names, all)
			}
		},
	}
}

// measureTables has a host measure the named tables, or all.
func measureTables(
	ctx context.Context, c *console.Console, names []string,
) (all []admin.TableReport, _ error) {
	for _, name := range names {
		if !format.IsName(name) {
			return nil, console.Usagef("%.100q is no name of a table", name)
		}
	}
	d, err := client.ConnectData(ctx, c)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, client.WriteWait)
	defer cancel()
	err = d.Post(ctx, d.Addr, "tables", names, &all)
	return all, err
}

// reportMissingTables names each table that was asked for and not found.
func reportMissingTables(
	c *console.Console, names []string, found []admin.TableReport,
) (err error) {
	for _, name := range names {
		if !slices.ContainsFunc(found, func(t admin.TableReport) bool { return t.Name == name }) {
			c.Complain("there is no table " + name + ", or it has neither records nor indexes")
			err = console.ExitLacking
		}
	}
	return err
}

func tablesText(all []admin.TableReport) string {
	tables := [][]string{{"TABLE", "RECORDS", "SIZE", "LAYOUT"}}
	indexes := [][]string{{"TABLE", "INDEX", "KIND", "STATE"}}
	partitions := [][]string{{"TABLE", "LARGEST PARTITIONS", "RECORDS", "SIZE"}}
	var notes string
	for _, t := range all {
		layout := ""
		if t.Partitioned {
			layout = "partitioned"
		}
		tables = append(tables, []string{t.Name,
			admin.Figure(console.FormatNumber(t.Records), t.RecordsEstimated, t.Capped),
			admin.Figure(console.FormatSize(t.Bytes), t.BytesEstimated, t.Capped),
			layout})
		for _, x := range t.Indexes {
			state := strings.TrimSuffix(x.State+", "+x.Backlog(), ", ")
			indexes = append(indexes, []string{t.Name, x.Name, x.Kind, state})
		}
		for _, p := range t.Largest {
			partitions = append(partitions, []string{t.Name, Notation{}.Brief([]byte(p.Name)),
				admin.Figure(console.FormatNumber(p.Records), false, p.Capped),
				admin.Figure(console.FormatSize(p.Bytes), p.BytesEstimated, p.Capped)})
		}
		if t.Unreadable {
			notes += console.Wrap("The host cannot read the list of the indexes of "+t.Name+".", "")
		}
		if len(t.Largest) > 0 && t.Searched < 1 {
			notes += console.Wrap(fmt.Sprintf("Only %.0f %% of %s was searched. The rest may have "+
				"larger partitions, and its size may be far from the estimate.",
				min(max(100*t.Searched, 1), 99), t.Name), "")
		}
	}
	var parts []string
	for _, rows := range [][][]string{tables, indexes, partitions} {
		if len(rows) > 1 {
			parts = append(parts, strings.Join(console.FormatTable(rows), ""))
		}
	}
	if notes != "" {
		parts = append(parts, notes)
	}
	return strings.Join(parts, "\n")
}
