//go:build heavy

package kvhttp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/kvlock"
	"github.com/hessonite/kv/kvtable"
)

func TestStatusCodeOfErrors(t *testing.T) {
	if got := StatusCode(nil); got != 200 {
		t.Errorf("nil: got %d", got)
	}
	afterSteps := map[int]int{503: 504}
	for want, errs := range map[int][]error{
		400: {kv.ErrInvalid, kv.ErrEmptyKey},
		404: {kv.ErrNotFound},
		409: {&kv.ConflictError{}, kvtable.ErrExists, &kvtable.TakenError{}, kvlock.ErrHeld,
			kvtable.ErrDangling, kvtable.ErrReferenced},
		413: {kv.ErrTooLarge},
		500: {io.EOF, kv.ErrStorage, errors.Join(kvtable.ErrSchema, kv.ErrInvalid)},
		503: {kv.ErrOverloaded, kv.ErrNoOwner, kv.ErrTimeUnknown, kv.ErrNotEnoughReplicas,
			kv.ErrClosed, kvtable.ErrBuilding, context.DeadlineExceeded},
		507: {kv.ErrFull},
	} {
		for _, err := range errs {
			if got := StatusCode(fmt.Errorf("sign up: %w", err)); got != want {
				t.Errorf("%v: got %d, want %d", err, got, want)
			}
			if got := StatusCode(errors.Join(err, kv.ErrUnconfirmed)); got != 504 {
				t.Errorf("%v, unconfirmed: got %d, want 504", err, got)
			}
			if got := StatusCode(kverr.AfterSteps(err)); got != cmp.Or(afterSteps[want], want) {
				t.Errorf("%v, after some steps: got %d", err, got)
			}
		}
	}
}
