//go:build heavy

package txn_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/txn"
)

// FuzzService: whatever messages a primary gets, it goes on taking writes, and in the end nothing
// of them is left. The last token that was answered takes the place of the samples' token.
func FuzzService(f *testing.F) {
	m := txn.SampleMessages()
	for _, names := range [][3]string{
		{"read", "prepare", "commit"}, {"prepare", "ask", "commit"},
		{"lock", "pin", "read of a snapshot"}, {"page", "check", "end"}, {"renew", "lock", "pin"},
		{"read", "pin", "prepare"}, {"prepare", "resolve", "forget"},
		{"read", "commit of a last agent", "forget"}, {"read", "ask", "commit of a last agent"},
	} {
		f.Add(m[names[0]], m[names[1]], m[names[2]])
	}
	asCut := bytes.Clone(m["read"])
	asCut[bytes.LastIndexByte(asCut, byte(conflict.Exclusive))] = byte(conflict.Cut)
	f.Add(asCut, m["pin"], m["check"])
	f.Fuzz(func(t *testing.T, first, second, third []byte) {
		synctest.Test(t, func(t *testing.T) {
			n, err := kv.Open(t.Context(), kv.Options{LogBytes: 1 << 16})
			if err != nil {
				t.Fatal(err)
			}
			svc := hook.NodeOf(n).Transactions
			answerAll(t, svc, first, second, third)
			if err := n.Set(t.Context(), []byte("{g}key"), nil); err != nil {
				t.Error(err)
			}
			time.Sleep(conflict.Silence + time.Second)
			if s := svc.Stats(); s != (txn.Stats{}) {
				t.Errorf("at rest: %+v", s)
			}
			n.Close() // not deferred: after a panic it would wait for a lock, and hide the panic
		})
	})
}

func answerAll(t *testing.T, svc *txn.Service, messages ...[]byte) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	code := func(token uint64) []byte { return binary.LittleEndian.AppendUint64(nil, token) }
	last := uint64(txn.SampleToken)
	for _, b := range messages {
		b = bytes.ReplaceAll(b, code(txn.SampleToken), code(last))
		answer, err := svc.Answer(ctx, b)
		if err != nil {
			continue
		}
		if token, err := txn.TokenOf(answer); err != nil {
			t.Errorf("the answer to %x does not decode: %v", b, err)
		} else if token != 0 {
			last = token
		}
	}
}
