package main

import "testing"

func TestOnlyAnUnannouncedChangeOfADocumentedNameIsABreak(t *testing.T) {
	p := promise{
		pkg: "kv",
		documented: []string{"kv.Open", "kv.Node.Get", "kv.Node.Set", "kv.Options", "kv.Reader",
			"kv.Options.Dir", "kvtable.New", "kvtable.Table.Load", "kvtable.Table.Get",
			"cluster.MaxLevel", "kvlock.Acquire", "kvage.New"},
		announced: unreleased("# Changelog\n\n## Unreleased\n\n### What you must do\n\n" +
			"- `kvtable.Table.Load`, `Node.Set`, `kv.Options.Dir` and `kv.OpenAll`. `kvage` is gone.\n" +
			"- Use `kvlock.TryAcquire`.\n\n## v0.6\n\n- `kv.Open`\n"),
	}
	for change, want := range map[string]bool{
		"- Open: removed":                                          true,
		"- MaxBatchSize: removed":                                  false,
		"- (*Node).Get: changed from func(a.B) to func()":          true,
		"- (*Node).Set: removed":                                   false,
		"- (*Node).Hidden: removed":                                false,
		"- Node.Get, method set of *Node: removed":                 true,
		"- Options.Dir: changed from string to int":                false,
		"- Options: old is comparable, new is not":                 true,
		"- Reader.Count: added":                                    true,
		"- ./kvtable.New: changed from func() to func(int)":        true,
		"- ./kvtable.(*Table[T]).Get: removed":                     true,
		"- ./kvtable.(*Table[T]).Load: removed":                    false,
		"- ./cluster.MaxLevel: value changed from 8 to 9":          false,
		"- ./cluster.MaxLevel: removed":                            true,
		"- ./internal/node.Status.Keys: removed":                   true,
		"- package github.com/hessonite/kv/kvlock: removed":        true,
		"- package github.com/hessonite/kv/kvage: removed":         false,
		"- package github.com/hessonite/kv/cluster/other: removed": false,
		"something else":                                           true,
	} {
		if got := p.isBrokenBy(change); got != want {
			t.Errorf("%s: got %v, want %v", change, got, want)
		}
	}
}
