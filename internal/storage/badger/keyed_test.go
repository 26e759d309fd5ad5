//go:build heavy

package badger

import (
	"bytes"
	"os"

	"github.com/hessonite/kv/internal/storage/crypt"
)

// keyedEnv in the environment gives a key to each store of these tests that has none.
const keyedEnv = "HESSONITE_TEST_KEY"

func secret(n byte) []byte { return bytes.Repeat([]byte{n}, crypt.KeySize) }

// keysOf returns the keys with these numbers. 0 stands for none.
func keysOf(numbers ...byte) crypt.Keys {
	keys := crypt.Keys{}
	for _, n := range numbers {
		if k, _ := crypt.New(secret(n)); n != 0 {
			keys = append(keys, k)
		}
	}
	return keys
}

func keyed(o Options) Options {
	if o.Keys == nil && os.Getenv(keyedEnv) != "" {
		o.Keys = keysOf(1)
	}
	return o
}
