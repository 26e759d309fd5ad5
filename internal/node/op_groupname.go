package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/names"
)

// errNoGroup marks the error for a name that no group has, and under which none should be opened.
var errNoGroup = errors.New("no such group")

// noGroup makes an error match errNoGroup. Its text stays that of the error.
type noGroup struct{ error }

func (e noGroup) Is(target error) bool { return target == errNoGroup }
func (e noGroup) Unwrap() error        { return e.error }

// checkGroupName refuses a name for a new group if people could not tell it from the name of
// another group. With adopt it accepts what names.Check refuses: an earlier release may have given
// the data's group such a name.
func checkGroupName(v cluster.View, name string, adopt bool) error {
	if _, ok := v.GroupNamed(name); ok || name == "" {
		return nil
	}
	fail := func(err error, hint string) error {
		return &kverr.OpError{Op: "open group", Err: noGroup{kverr.Both(kverr.ErrInvalid, err)},
			Hint: hint}
	}
	for _, id := range v.GroupIDs() {
		if g := v.Groups[id]; names.Alike(g.Name, name) {
			return fail(fmt.Errorf("%q only looks like %q, which is there", name, g.Name),
				"use the existing name, or choose one that differs more")
		}
	}
	if err := names.Check(name); err != nil && !adopt {
		return fail(err, "correct the name")
	}
	return nil
}

// groupNames lists the groups for an error text.
func groupNames(v cluster.View) string {
	var all []string
	unnamed := 0
	for _, g := range v.Groups {
		if g.Name == "" {
			unnamed++
			continue
		}
		all = append(all, fmt.Sprintf("%q", g.Name))
	}
	slices.Sort(all)
	if unnamed > 0 {
		all = append(all, fmt.Sprintf("%d without a name", unnamed))
	}
	return strings.Join(all, ", ")
}
