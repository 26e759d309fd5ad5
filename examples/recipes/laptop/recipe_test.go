package main

import (
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

func Example() {
	main()
	// Output:
	// seeded: [{ann Ann} {bob Bob}]
	// after the script: [{ann Ann}]
	// after the reset: [{ann Ann} {bob Bob}]
}

func TestAScriptRunsBesideTheService(t *testing.T) {
	t.Chdir(t.TempDir())
	h, err := Start(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	err = Script(t.Context(), func(tx *kv.Tx) error { return users.Put(tx, User{"cy", "Cy"}) })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := users.Get(h.Node().Reader(t.Context()), kvtable.K("cy")); err != nil {
		t.Errorf("the service does not see the script's write: %v", err)
	}
}
