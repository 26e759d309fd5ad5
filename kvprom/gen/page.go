package main

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/kvprom"
)

//go:embed intro.txt
var intro string

// page is the whole page.
func page() string {
	var b strings.Builder
	b.WriteString(intro)
	all := slices.Concat(kvprom.Definitions(), kvprom.QueueDefinitions(),
		kvprom.MigrationDefinitions())
	for _, topic := range groupBy(all, func(d kvprom.Definition) string { return d.Topic }) {
		fmt.Fprintf(&b, "\n## %s\n", topic[0].Topic)
		writeTopic(&b, topic)
	}
	return b.String()
}

// writeTopic writes one table. Metrics that are always shown come first. The others follow below a
// row that states their condition once.
func writeTopic(b *strings.Builder, topic []kvprom.Definition) {
	b.WriteString("\n| Metric | What it is |\n|---|---|\n")
	groups := groupBy(topic, func(d kvprom.Definition) string { return d.Only })
	for _, conditional := range []bool{false, true} {
		for _, group := range groups {
			if (group[0].Only != "") != conditional {
				continue
			}
			if conditional {
				fmt.Fprintf(b, "| **Only %s:** ||\n", group[0].Only)
			}
			for _, d := range group {
				name := d.Name
				if len(d.Labels) > 0 {
					name += "{" + strings.Join(d.Labels, ",") + "}"
				}
				fmt.Fprintf(b, "| `%s` | %s |\n", name, summary(d.Help))
			}
		}
	}
}

// groupBy groups the definitions that have the same key, in the order in which the keys appear.
func groupBy(all []kvprom.Definition, key func(kvprom.Definition) string) [][]kvprom.Definition {
	var groups [][]kvprom.Definition
	for _, d := range all {
		i := slices.IndexFunc(groups, func(g []kvprom.Definition) bool { return key(g[0]) == key(d) })
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], d)
	}
	return groups
}

// summary shortens a help text to its first sentence, and those that explain a label. A very short
// first sentence only names the subject, so the second stays too.
func summary(help string) string {
	const fewWords = 5
	sentences := strings.Split(strings.TrimSuffix(help, "."), ". ")
	kept := []string{sentences[0]}
	for i, s := range sentences[1:] {
		if strings.HasPrefix(s, "The label") || i == 0 && len(strings.Fields(kept[0])) <= fewWords {
			kept = append(kept, s)
		}
	}
	return strings.Join(kept, ". ")
}
