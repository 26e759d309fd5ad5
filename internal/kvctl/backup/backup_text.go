package backup

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/kvctl/console"
)

// Describe returns paragraphs about the backup.
func Describe(s backupset.Set) []string {
	title := "Backup of a standalone node"
	if s.Cluster() != "" {
		title = fmt.Sprintf("Backup of cluster %q", s.Cluster())
	}
	if !s.Made.IsZero() {
		title += s.Made.UTC().Format(", made 2006-01-02 15:04:05 UTC")
	}
	text := []string{title + ":"}
	for _, g := range s.Groups {
		var size int64
		for _, f := range g.Files {
			if f.Packed != nil {
				size += f.Packed.Stored
			} else {
				size += f.Summary.Size
			}
		}
		line := fmt.Sprintf("  slots %s: LSN %d, %s, full", g.Last().Slots, g.Last().LSN,
			console.FormatSize(size))
		if len(g.Files) > 1 {
			line += fmt.Sprintf(" and %d incremental", len(g.Files)-1)
		}
		text = append(text, line)
	}
	if len(s.Groups) > 1 && s.Cut {
		text = append(text, "All groups are of one moment.")
	} else if len(s.Groups) > 1 {
		line := "Each group is of a moment of its own, so it may hold half a transaction"
		if s.WhyNoCut != "" {
			line += ": " + s.WhyNoCut
		}
		text = append(text, line+".")
	}
	if s.Key != "" {
		text = append(text, "It is encrypted.")
	}
	if s.Stale {
		text = append(text, "It was made with -stale, so its data may be older.")
	}
	if rest := cluster.AllSlots().Minus(s.Slots); !rest.IsEmpty() {
		text = append(text, fmt.Sprintf("It holds nothing of slots %s.", rest))
	}
	return text
}
