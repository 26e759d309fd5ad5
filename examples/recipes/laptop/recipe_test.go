package main

import (
	"testing"

	"github.com/hessonite/kv"
)

func Example() {
	main()
	// Output:
	// seeded: [{ann Ann} {bob Bob}]
	// after the script: [{ann Ann}]
	// after the reset: [{ann Ann} {bob Bob}]
}

func TestAScriptIsRefusedBesideTheService(t *testing.T) {
	t.Chdir(t.TempDir())
	h, err := Start(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if err := Script(t.Context(), func(*kv.Tx) error { return nil }); err == nil {
		t.Error("the script has run")
	}
}
