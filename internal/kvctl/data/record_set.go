package data

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// This file is `set -record`. Only the service can tell whether it can read a value, so it stores
// the record whenever it can.

// setRecord gives a record the value of an entry.
func (s *setJob) setRecord(ctx context.Context, c *console.Console, e admin.Entry) error {
	if _, err := s.warnings(e.Key); err != nil {
		return err
	}
	table, _ := format.Locate(e.Key)
	var stored, accepted []admin.Entry
	err := new(Origin).readAll(ctx, c, collect(admin.Query{Key: e.Key}, &stored),
		collect(admin.Query{Key: table.Accepted()}, &accepted))
	if err != nil {
		return err
	}
	if len(stored) == 0 {
		return s.write(ctx, c, e) // it reports the fault
	}
	old, err := rawtable.Decode(e.Key, stored[0].Value)
	if err != nil || !json.Valid(old.Data) {
		return s.write(ctx, c, e) // it reports the fault, or takes the bytes of another codec
	}
	now, _ := cluster.ParseVersion(stored[0].Version)
	if s.IfVersion != nil && *s.IfVersion != now {
		return fmt.Errorf("nothing was changed: the key is at version %s", now)
	}
	e.Value, err = recordIn(e.Value)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if err := confirmFields(ctx, c, accepted, old, e.Value); err != nil {
		return err
	}
	if len(accepted) == 0 { // no program has ever prepared the table
		return s.write(ctx, c, e)
	}
	answer, err := sendEdit(ctx, c, table, old, e.Value)
	if errors.Is(err, ErrNotTaken) {
		s.IfVersion = &now // a program may return and write while the question is open
		return s.writeUnchecked(ctx, c, e)
	}
	if err != nil {
		return err
	}
	if err := errorOfAnswer(c, answer); err != nil {
		return err
	}
	printVersion(ctx, c, e.Key, answer.Stored)
	return nil
}

// writeUnchecked asks, and then writes a record that no program has taken.
func (s *setJob) writeUnchecked(ctx context.Context, c *console.Console, e admin.Entry) error {
	err := c.Confirm(ctx, "No running program has taken the record, so nothing checks the value "+
		"against its Go type. If the service cannot decode it, each query that meets it fails.")
	if err != nil {
		return err
	}
	return s.write(ctx, c, e)
}

// printVersion prints the version of a record that the service has stored with a digest, which
// v0.9 leaves empty. It never prints that of a later write, which -if-version could then undo.
func printVersion(ctx context.Context, c *console.Console, key []byte, digest string) {
	var stored []admin.Entry
	err := new(Origin).readAll(ctx, c, collect(admin.Query{Key: key}, &stored))
	if err != nil {
		c.Complain(fmt.Sprintf("the record is stored, but its version is unknown: %v", err))
		return
	}
	for _, e := range stored {
		r, err := rawtable.Decode(key, e.Value)
		if err == nil && (digest == "" || r.Digest() == digest) {
			fmt.Fprintln(c.Out, e.Version)
			return
		}
	}
	c.Complain("the record was stored, and has changed again since")
}
