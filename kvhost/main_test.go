//go:build heavy

package kvhost

import (
	"encoding/json"
	"log"
	"os"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestMain(m *testing.M) {
	if text := os.Getenv(serviceEnv); text != "" {
		var a serviceArgs
		err := json.Unmarshal([]byte(text), &a)
		if err == nil {
			err = loneService(a)
		}
		if err != nil {
			log.Fatal(err)
		}
		return
	}
	testkit.ManyStores()
	m.Run()
}
