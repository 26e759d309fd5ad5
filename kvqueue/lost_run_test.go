//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

// The first run of the handler's transaction calls Done, and is lost. The second one does not call
// Done, and the handler returns nil whatever becomes of it.
func TestDoneInALostRun(t *testing.T) {
	for name, tt := range map[string]struct {
		second error
		want   State
	}{
		"the next run succeeds": {nil, Done},
		"the next run fails":    {errors.New("no"), Dead},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				q, key := New[string]("q", Options{Tries: 1, KeepDone: time.Hour}), []byte("paid")
				ids := make(chan string, 1)
				put(t, n, q, "remind")
				work(n, q, 1, func(ctx context.Context, j *Job[string]) error {
					ids <- j.ID
					_ = n.Transact(ctx, func(tx *kv.Tx) error {
						if _, err := tx.Get(key); err == nil {
							return tt.second
						}
						return errors.Join(j.Done(tx), n.Set(ctx, key, nil))
					})
					return nil
				})
				id := <-ids
				time.Sleep(time.Minute)
				got, err := q.Get(n.Reader(t.Context()), id)
				must(t, err)
				if got.State != tt.want {
					t.Errorf("the job is %v (%q), want %v", got.State, got.Error, tt.want)
				}
			})
		})
	}
}
