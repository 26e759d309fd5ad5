package main

import (
	_ "embed"
	"fmt"
	"strings"

	"github.com/hessonite/kv/kvprom"
)

//go:embed intro.txt
var intro string

// page is the whole page.
func page() string {
	var b strings.Builder
	b.WriteString(intro)
	topic := ""
	for _, d := range append(kvprom.Definitions(), kvprom.QueueDefinitions()...) {
		if d.Topic != topic {
			topic = d.Topic
			fmt.Fprintf(&b, "\n## %s\n\n| Metric | Type | Labels | What it is | Only |\n"+
				"|---|---|---|---|---|\n", topic)
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s |\n", d.Name, d.Type,
			strings.Join(d.Labels, ", "), strings.TrimSuffix(d.Help, "."), d.Only)
	}
	return b.String()
}
