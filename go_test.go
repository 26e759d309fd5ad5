//go:build heavy

package kv_test

import (
	"context"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

func TestCloseEndsWhatGoHasStarted(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		lastWrite, deaf := make(chan error, 1), make(chan struct{})
		defer close(deaf)
		n.Go(func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Second)
			lastWrite <- n.Set(context.WithoutCancel(ctx), []byte("k"), nil)
		})
		n.Go(func(context.Context) { <-deaf })
		began := time.Now()
		if err := n.Close(); err != nil || time.Since(began) != 10*time.Second {
			t.Errorf("Close took %v: %v", time.Since(began), err)
		}
		if err := <-lastWrite; err != nil {
			t.Errorf("the node has not waited: %v", err)
		}
		n.Go(func(context.Context) { t.Error("a closed node has started a function") })
		time.Sleep(time.Second)
	})
}

func TestSlowTaskLeavesTimeForTheHandOver(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, ended := kvtest.NewGroup(t, 3).Node(0), false
		n.Go(func(context.Context) { time.Sleep(6 * time.Second); ended = true })
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := n.Shutdown(ctx); err != nil || !ended {
			t.Fatal(ended, err)
		}
	})
}
