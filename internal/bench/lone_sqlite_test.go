//go:build sqlite

package main

import (
	"strings"
	"testing"
)

// The measurement fails unless both stores give the same answers.
func TestSQLite(t *testing.T) {
	kept := smokeLone(t, laneKV, laneSQLite)
	version := kept.Works["lone-small-get"].Versions[laneSQLite]
	if !strings.HasPrefix(version, "3.") {
		t.Errorf("the version is %q", version)
	}
}
