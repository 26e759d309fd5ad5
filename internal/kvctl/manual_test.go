package kvctl

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the table of commands into the manual")

// commandTable returns what help says of each command, in Markdown.
func commandTable() string {
	var table strings.Builder
	table.WriteString("\n| Command | Purpose | Flags |\n|---|---|---|\n")
	for _, cmd := range commands() {
		own, _ := command{asks: cmd.asks, setup: cmd.setup}.flags(&console{})
		var flags []string
		own.VisitAll(func(f *flag.Flag) { flags = append(flags, "`-"+f.Name+"`") })
		usage := strings.ReplaceAll(strings.TrimSpace(cmd.name+" "+cmd.args), "|", `\|`)
		fmt.Fprintf(&table, "| `%s` | %s | %s |\n", usage, cmd.summary, strings.Join(flags, " "))
	}
	return table.String() + "\n"
}

func TestManualIsCurrent(t *testing.T) {
	const (
		file   = "../../docs/reference/kvctl.md"
		begins = "<!-- The table is generated: run go generate in internal/kvctl. -->\n"
		ends   = "<!-- End of the generated table. -->\n"
	)
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), begins)
	table, after, ok := strings.Cut(rest, ends)
	switch want := commandTable(); {
	case !ok:
		t.Errorf("%s lacks the lines around its table:\n%s%s", file, begins, ends)
	case *update:
		if err := os.WriteFile(file, []byte(before+begins+want+ends+after), 0o644); err != nil {
			t.Fatal(err)
		}
	case table != want:
		t.Errorf("%s does not show the commands any more: run go generate in internal/kvctl", file)
	}
}
