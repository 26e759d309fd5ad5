package main

import (
	"os"
	"testing"
)

// The page shows every pair of seat and event, so a change of the table also shows in a review.
func TestPageIsCurrent(t *testing.T) {
	got, err := os.ReadFile("../../../../../docs/internals/voters.md")
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != page() {
		t.Error("the page differs from the tables: " +
			"run go generate ./cluster/consensus/internal/membership")
	}
}
