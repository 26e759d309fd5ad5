package shop

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func TestShopIsTheExample(t *testing.T) {
	for _, file := range []string{"model.go", "store.go"} {
		example, err1 := os.ReadFile("../../../../examples/shop/" + file)
		copied, err2 := os.ReadFile(file)
		if err := errors.Join(err1, err2); err != nil {
			t.Fatal(err)
		}
		if strings.Replace(string(example), "package main", "package shop", 1) != string(copied) {
			t.Errorf("%s differs from the example; run go generate in internal/testing/chaos/shop", file)
		}
	}
}
