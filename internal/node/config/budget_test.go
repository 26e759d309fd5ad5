package config

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/wait"
)

func TestNodesShareABudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := Config{SyncBytesPerSecond: 1000, Budget: NewBudget(1000)}, time.Now()
		for range 10 {
			send, _ := c.Limits()
			if err := send.Wait(t.Context(), 100); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took != time.Second-wait.Burst {
			t.Errorf("ten nodes sent the bytes of a second in %v", took)
		}
	})
}
