package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
)

// This file applies Options.Dropped. The history of types cannot tell a renaming from two unrelated
// changes if an installation has skipped the release between them. The option tells it.

// checkDropped fails if Options.Dropped lists a field that the type still has.
func (s *startup) checkDropped() error {
	for _, path := range s.Options.Dropped {
		if s.Options.Codec != nil {
			return fmt.Errorf("%w: table %q has Options.Codec, so its records have no JSON "+
				"fields; remove Options.Dropped", kv.ErrInvalid, s.Name)
		}
		if s.ownType.Fields.Knows(strings.ToLower(path)) {
			return fmt.Errorf("%w: Options.Dropped of table %q lists %q, which its type still "+
				"has; remove it from the list, or else from the type", kv.ErrInvalid, s.Name, path)
		}
	}
	return nil
}

// withoutDropped returns the doubts that remain if the fields of Options.Dropped were not renamed.
func (s *startup) withoutDropped(doubts []jsonvalue.Doubt) (left []jsonvalue.Doubt) {
	isListed := func(path string) bool {
		return slices.ContainsFunc(s.Options.Dropped,
			func(listed string) bool { return strings.ToLower(listed) == path })
	}
	for _, d := range doubts {
		d.Dropped = slices.DeleteFunc(slices.Clone(d.Dropped), isListed)
		if len(d.Dropped) == 0 {
			d.Dropped = nil
			d.Added = nil
		}
		if d.Dropped != nil || d.Changed != nil {
			left = append(left, d)
		}
	}
	return left
}
